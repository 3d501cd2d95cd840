package io.keystead.spring;

import org.springframework.context.annotation.Condition;
import org.springframework.context.annotation.ConditionContext;
import org.springframework.core.env.Environment;
import org.springframework.core.type.AnnotatedTypeMetadata;

/**
 * The switch {@code keystead.enabled}. With {@code @ConditionalOnProperty} a misspelled value would count as false, and every instance would
 * run every job.
 */
final class KeysteadEnabled implements Condition {
    static boolean in(Environment environment) {
        return environment.getProperty(KeysteadProperties.PREFIX + ".enabled", Boolean.class, true);
    }

    @Override
    public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
        return in(context.getEnvironment());
    }
}
