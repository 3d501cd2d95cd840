package io.keystead.spring;

import org.springframework.context.ApplicationEvent;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.Environment;
import org.springframework.util.ClassUtils;

/** Recognises Spring Cloud's refresh and its contexts without loading its classes, which an application need not have. */
final class SpringCloud {
    private static final boolean IS_PRESENT =
            ClassUtils.isPresent("org.springframework.cloud.context.refresh.ContextRefresher", SpringCloud.class.getClassLoader());

    private SpringCloud() {}

    static boolean refreshes(Environment environment) {
        return IS_PRESENT && !"false".equalsIgnoreCase(environment.getProperty("spring.cloud.refresh.enabled"));
    }

    /** Whether the event says that beans of the refresh scope were destroyed. */
    static boolean isScopeRefreshed(ApplicationEvent event) {
        return event.getClass().getName().equals("org.springframework.cloud.context.scope.refresh.RefreshScopeRefreshedEvent");
    }

    /**
     * With the bootstrap phase, a refresh starts a temporary application, and copies its property sources over those of the running one.
     * This holds for both contexts of that application.
     */
    static boolean isTemporary(ConfigurableEnvironment environment) {
        return environment.getPropertySources().contains("refreshArgs");
    }

    static boolean isBootstrap(ConfigurableEnvironment environment) {
        return environment.getPropertySources().contains("bootstrap");
    }
}
