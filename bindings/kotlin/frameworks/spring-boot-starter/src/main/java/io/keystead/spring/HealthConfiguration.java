package io.keystead.spring;

import io.keystead.ErrorKind;
import io.keystead.KeysteadException;
import io.keystead.blocking.Client;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletionException;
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

    /** A read needs a quorum, and the cluster checks the permission for it afterwards. */
    private static Output ask(Client client) {
        var details = new LinkedHashMap<String, Object>();
        details.put("endpoints", client.async().getEndpoints());
        try {
            client.withOptions(DEADLINE).get("health");
        } catch (KeysteadException failure) {
            var problem = failure.getKind() == ErrorKind.PERMISSION_DENIED ? missingUser(client) : Optional.of(failure);
            problem.ifPresent(cause -> details.put("error", cause.getMessage()));
        }
        return new Output(details.containsKey("error") ? "DOWN" : "UP", details);
    }

    /** A read is denied to a deleted user as to any other. Only a call that needs the role root distinguishes the two. */
    private static Optional<Throwable> missingUser(Client client) {
        var failure = client.withOptions(DEADLINE).async().getAuth().status().handle((status, error) -> error).join();
        var cause = failure instanceof CompletionException ? failure.getCause() : failure;
        boolean exists = cause instanceof KeysteadException refusal && refusal.getKind() == ErrorKind.PERMISSION_DENIED;
        return exists ? Optional.empty() : Optional.ofNullable(cause);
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
