package io.keystead.spring;

import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.cache.Cache;
import org.springframework.cloud.loadbalancer.cache.LoadBalancerCacheManager;

/**
 * Keeps Keystead's instances out of Spring Cloud LoadBalancer's cache, which would send requests to a stopped instance for 35 seconds.
 * Turning that cache off would affect other discovery clients, and evicting after a change would race with a lookup that stores the old list.
 */
final class LoadBalancerCacheBypass implements BeanPostProcessor {
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        return bean instanceof LoadBalancerCacheManager manager ? new FilteredCaches(manager) : bean;
    }

    private static final class FilteredCaches implements LoadBalancerCacheManager {
        private final LoadBalancerCacheManager manager;
        private final Map<String, Cache> filtered = new ConcurrentHashMap<>();

        FilteredCaches(LoadBalancerCacheManager manager) {
            this.manager = manager;
        }

        @Override
        public Cache getCache(String name) {
            return filtered.computeIfAbsent(name, this::filter);
        }

        @Override
        public Collection<String> getCacheNames() {
            return manager.getCacheNames();
        }

        private Cache filter(String name) {
            var cache = manager.getCache(name);
            if (cache == null) return null;
            var proxy = new ProxyFactory(cache);
            proxy.addAdvice((MethodInterceptor) call -> storesKeysteadInstances(call) ? null : call.proceed());
            return (Cache) proxy.getProxy(Cache.class.getClassLoader());
        }

        private static boolean storesKeysteadInstances(MethodInvocation call) {
            return call.getMethod().getName().equals("put")
                    && call.getArguments()[1] instanceof List<?> instances
                    && instances.stream().anyMatch(KeysteadServiceInstance.class::isInstance);
        }
    }
}
