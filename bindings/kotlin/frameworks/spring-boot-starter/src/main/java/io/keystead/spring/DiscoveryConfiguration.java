package io.keystead.spring;

import io.keystead.blocking.Client;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.cloud.client.ConditionalOnBlockingDiscoveryEnabled;
import org.springframework.cloud.client.ConditionalOnDiscoveryEnabled;
import org.springframework.cloud.client.ConditionalOnReactiveDiscoveryEnabled;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.env.Environment;

/** Spring Cloud's discovery clients. They are off by default, because an application may use the starter with another registry. */
@Configuration(proxyBeanMethods = false)
@ConditionalOnProperty(name = "keystead.discovery.enabled", havingValue = "true")
class DiscoveryConfiguration {
    private static final String DISCOVERY_CLIENT = "org.springframework.cloud.client.discovery.DiscoveryClient";

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = DISCOVERY_CLIENT)
    @ConditionalOnDiscoveryEnabled
    static class SpringCloud {
        @Bean
        ServiceCatalog keysteadServiceCatalog(Client client, Environment environment) {
            return new ServiceCatalog(client.async(), environment.getProperty("keystead.discovery.prefix", "services/"));
        }

        @Bean
        DiscoveryEvents keysteadDiscoveryEvents(ServiceCatalog catalog, ApplicationEventPublisher publisher) {
            return new DiscoveryEvents(catalog, publisher);
        }

        @Configuration(proxyBeanMethods = false)
        @ConditionalOnBlockingDiscoveryEnabled
        static class Blocking {
            @Bean
            KeysteadDiscoveryClient keysteadDiscoveryClient(ServiceCatalog catalog) {
                return new KeysteadDiscoveryClient(catalog);
            }
        }

        @Configuration(proxyBeanMethods = false)
        @ConditionalOnReactiveDiscoveryEnabled
        static class Reactive {
            @Bean
            KeysteadReactiveDiscoveryClient keysteadReactiveDiscoveryClient(ServiceCatalog catalog) {
                return new KeysteadReactiveDiscoveryClient(catalog);
            }
        }

        @Configuration(proxyBeanMethods = false)
        @ConditionalOnClass(name = "org.springframework.cloud.loadbalancer.cache.LoadBalancerCacheManager")
        static class LoadBalancer {
            @Bean
            static LoadBalancerCacheBypass keysteadLoadBalancerCacheBypass() {
                return new LoadBalancerCacheBypass();
            }
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnMissingClass(DISCOVERY_CLIENT)
    static class WithoutSpringCloud {
        @Bean
        Object keysteadDiscoveryClient() {
            throw new IllegalStateException("keystead.discovery.enabled needs Spring Cloud: add spring-cloud-starter-loadbalancer");
        }
    }
}
