package io.keystead.spring;

import io.keystead.KeysteadException;
import io.keystead.blocking.Client;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Condition;
import org.springframework.context.annotation.ConditionContext;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.type.AnnotatedTypeMetadata;

/** The health indicator {@code keystead}, which is up while the cluster has a quorum and knows the user. Spring Boot 3 and 4 have different types for it. */
@Configuration(proxyBeanMethods = false)
@Conditional(HealthConfiguration.Enabled.class)
class HealthConfiguration {
    private static final String BEAN = "keysteadHealthIndicator";

    /** Longer than an election, and shorter than the timeout of most probes. */
    private static final Duration DEADLINE = Duration.ofSeconds(3);

    private record Output(String status, Map<String, Object> details) {}

    private static Output ask(Client client) {
        var details = new LinkedHashMap<String, Object>();
        details.put("endpoints", client.async().getEndpoints());
        try {
            client.ready(DEADLINE);
        } catch (KeysteadException failure) {
            details.put("error", failure.getMessage());
        }
        return new Output(details.containsKey("error") ? "DOWN" : "UP", details);
    }

    /** Spring Boot's own condition for this has moved, too. */
    static class Enabled implements Condition {
        @Override
        public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
            boolean byDefault = context.getEnvironment().getProperty("management.health.defaults.enabled", Boolean.class, true);
            return context.getEnvironment().getProperty("management.health.keystead.enabled", Boolean.class, byDefault);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.boot.actuate.health.HealthIndicator")
    static class Boot3 {
        @Bean(BEAN)
        @ConditionalOnMissingBean(name = BEAN)
        org.springframework.boot.actuate.health.HealthIndicator indicator(Client client) {
            return () -> {
                var response = ask(client);
                return org.springframework.boot.actuate.health.Health.status(response.status()).withDetails(response.details()).build();
            };
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.boot.health.contributor.HealthIndicator")
    static class Boot4 {
        @Bean(BEAN)
        @ConditionalOnMissingBean(name = BEAN)
        org.springframework.boot.health.contributor.HealthIndicator indicator(Client client) {
            return () -> {
                var response = ask(client);
                return org.springframework.boot.health.contributor.Health.status(response.status()).withDetails(response.details()).build();
            };
        }
    }
}
