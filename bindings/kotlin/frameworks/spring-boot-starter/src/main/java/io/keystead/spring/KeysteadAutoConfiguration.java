package io.keystead.spring;

import io.keystead.blocking.Client;
import io.keystead.shedlock.KeysteadLockProvider;
import net.javacrumbs.shedlock.core.LockProvider;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.core.env.Environment;

/** The beans of the starter. The three clients share one connection. An application's own bean of the same type takes the place of each. */
@AutoConfiguration
@Conditional(KeysteadEnabled.class)
@EnableConfigurationProperties(KeysteadProperties.class)
@Import({DiscoveryConfiguration.class, HealthConfiguration.class})
public class KeysteadAutoConfiguration {
    @Bean
    @ConditionalOnMissingBean
    Client keysteadClient(KeysteadProperties properties, Environment environment) {
        return properties.connect(environment);
    }

    @Bean(destroyMethod = "")
    @ConditionalOnMissingBean
    io.keystead.async.Client keysteadAsyncClient(Client client) {
        return client.async();
    }

    @Bean(destroyMethod = "")
    @ConditionalOnMissingBean
    io.keystead.Client keysteadSuspendingClient(Client client) {
        return client.suspending();
    }

    @Bean
    @ConditionalOnProperty("keystead.registration.service")
    ServiceRegistrar keysteadServiceRegistrar(Client client, KeysteadProperties properties, ApplicationContext context) {
        return new ServiceRegistrar(client, properties.registration(), context);
    }

    @Bean
    static OncePerTickPostProcessor keysteadOncePerTickPostProcessor(ConfigurableListableBeanFactory beans) {
        return new OncePerTickPostProcessor(beans);
    }

    @Bean
    JobLifecycle keysteadJobLifecycle(ConfigurableListableBeanFactory beans) {
        return new JobLifecycle(beans);
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "io.micrometer.core.instrument.binder.MeterBinder")
    static class Micrometer {
        @Bean
        ClientMetrics keysteadClientMetrics(Client client) {
            return new ClientMetrics(client);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = {"net.javacrumbs.shedlock.core.LockProvider", "io.keystead.shedlock.KeysteadLockProvider"})
    static class ShedLock {
        @Bean
        @ConditionalOnMissingBean
        LockProvider keysteadLockProvider(Client client) {
            return new KeysteadLockProvider(client);
        }
    }
}
