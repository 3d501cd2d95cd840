package io.keystead.spring;

import org.springframework.core.env.Environment;
import org.springframework.util.ClassUtils;

/** Recognises Spring Cloud's refresh without loading its classes, which an application need not have. */
final class SpringCloud {
    private static final boolean IS_PRESENT =
            ClassUtils.isPresent("org.springframework.cloud.context.refresh.ContextRefresher", SpringCloud.class.getClassLoader());

    private SpringCloud() {}

    static boolean refreshes(Environment environment) {
        return IS_PRESENT && !"false".equalsIgnoreCase(environment.getProperty("spring.cloud.refresh.enabled"));
    }
}
