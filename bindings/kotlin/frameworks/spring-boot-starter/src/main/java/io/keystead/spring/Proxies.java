package io.keystead.spring;

import org.springframework.aop.framework.AopProxyUtils;

/** Finds the bean behind Spring's proxies. */
final class Proxies {
    private Proxies() {}

    static Object unwrap(Object bean) {
        var target = AopProxyUtils.getSingletonTarget(bean);
        return target == null ? bean : unwrap(target);
    }
}
