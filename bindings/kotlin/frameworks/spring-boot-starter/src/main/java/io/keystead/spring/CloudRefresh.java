package io.keystead.spring;

import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Set;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.annotation.InitDestroyAnnotationBeanPostProcessor;
import org.springframework.boot.context.properties.ConfigurationPropertiesBean;
import org.springframework.cloud.context.environment.EnvironmentChangeEvent;
import org.springframework.cloud.context.refresh.ContextRefresher;
import org.springframework.cloud.context.scope.refresh.RefreshScope;
import org.springframework.cloud.logging.LoggingRebinder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.util.ClassUtils;

/**
 * Takes the steps of Spring Cloud's {@link ContextRefresher}, which Spring Cloud Consul triggers with a {@code RefreshEvent}. That event
 * would make Spring Cloud bind each live bean in place: readers would see half-filled lists, and an invalid value would stay in the bean.
 * So the beans are bound as without Spring Cloud, and Spring Cloud does the rest.
 */
final class CloudRefresh extends BeanRefresh {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    private final ConfigurableApplicationContext context;

    CloudRefresh(ConfigurableApplicationContext context) {
        super(context);
        this.context = context;
    }

    /** Spring Boot has set up logging before the store was read, and the first refresh would change the levels anyway. */
    @Override
    void start() {
        var levels = new LoggingRebinder();
        levels.setEnvironment(context.getEnvironment());
        levels.onApplicationEvent(new EnvironmentChangeEvent(this, Set.of()));
    }

    @Override
    void refresh(Set<String> changed) {
        // A bootstrap context has no refresher, and that of a parent refreshes the parent.
        var refreshers = localBeans(ContextRefresher.class);
        if (refreshers.isEmpty()) {
            super.refresh(changed);
            return;
        }

        // A refresh that others start, such as the actuator's, holds this lock.
        synchronized (refreshers.get(0)) {
            super.refresh(changed);
            // Spring Cloud's rebinder would bind every bean again if the source were the context.
            runListeners(() -> context.publishEvent(new EnvironmentChangeEvent(this, changed)));
            runListeners(() -> localBeans(RefreshScope.class).forEach(RefreshScope::refreshAll));
        }
    }

    @Override
    boolean isRefreshable(ConfigurationPropertiesBean bean) {
        var never = List.of(context.getEnvironment().getProperty("spring.cloud.refresh.never-refreshable", String[].class, new String[0]));
        return !never.contains(bean.getName()) && !never.contains(ClassUtils.getUserClass(bean.getInstance()).getName());
    }

    /**
     * Spring Cloud destroys and initialises a bean around its binding, so its beans compute derived values in these callbacks. They also
     * validate there: a bean that fails to initialise gets its old values back, and is initialised with those.
     */
    @Override
    void assign(String name, Object live, WorkingCopy copy) throws Exception {
        destroy(name, live);
        copy.publish();
        try {
            initialize(name, live);
        } catch (Exception | Error refusal) {
            copy.revert();
            try {
                initialize(name, live);
            } catch (Exception | Error failure) {
                LOG.log(Level.ERROR, "The bean " + name + " also fails to initialise with its old properties, so it stays destroyed", failure);
            }
            throw refusal;
        }
    }

    /** As in Spring, a failure is logged and prevents nothing. */
    private void destroy(String name, Object bean) {
        annotationProcessors().forEach(processor -> processor.postProcessBeforeDestruction(bean, name));
        try {
            if (bean instanceof DisposableBean disposable) disposable.destroy();
        } catch (Exception | Error failure) {
            LOG.log(Level.WARNING, "The method destroy of the bean " + name + " failed", failure);
        }
    }

    private void initialize(String name, Object bean) throws Exception {
        annotationProcessors().forEach(processor -> processor.postProcessBeforeInitialization(bean, name));
        try {
            if (bean instanceof InitializingBean initializing) initializing.afterPropertiesSet();
        } catch (Exception | Error failure) {
            // Stops what @PostConstruct has started.
            annotationProcessors().forEach(processor -> processor.postProcessBeforeDestruction(bean, name));
            throw failure;
        }
    }

    private List<InitDestroyAnnotationBeanPostProcessor> annotationProcessors() {
        return localBeans(InitDestroyAnnotationBeanPostProcessor.class);
    }

    private <T> List<T> localBeans(Class<T> type) {
        return List.copyOf(context.getBeansOfType(type, false, false).values());
    }

    private static void runListeners(Runnable step) {
        try {
            step.run();
        } catch (RuntimeException failure) {
            LOG.log(Level.ERROR, "A listener of Spring Cloud's refresh failed", failure);
        }
    }
}
