package io.keystead.spring;

import java.lang.System.Logger.Level;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.beans.BeansException;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.scheduling.annotation.ScheduledAnnotationBeanPostProcessor;

/**
 * Moves the schedules of a {@code @RefreshScope} bean with {@link OncePerTick} to the bean that replaces it. Spring would do neither half:
 * its scheduler knows the bean's proxy but is told of the destruction of the bean, and the scope creates the next bean only when it is used.
 */
final class RefreshScopedJobs {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    private final ConfigurableListableBeanFactory beans;
    private final Set<String> names = ConcurrentHashMap.newKeySet();

    /** What cancels the schedules of each live bean. */
    private final Map<Object, Runnable> cancellations = Collections.synchronizedMap(new IdentityHashMap<>());

    RefreshScopedJobs(ConfigurableListableBeanFactory beans) {
        this.beans = beans;
    }

    /** Takes note of the proxy that the scheduler will get, if its bean is in the refresh scope. */
    void add(String name, Object proxy) {
        if (!beans.containsBeanDefinition(name) || !"refresh".equals(beans.getMergedBeanDefinition(name).getScope())) return;
        // At shutdown they can no longer be looked up.
        var schedulers = List.copyOf(beans.getBeansOfType(ScheduledAnnotationBeanPostProcessor.class, false, false).values());
        names.add(name);
        cancellations.put(Proxies.unwrap(proxy), () -> schedulers.forEach(it -> it.postProcessBeforeDestruction(proxy, name)));
    }

    boolean contains(Object bean) {
        return cancellations.containsKey(Proxies.unwrap(bean));
    }

    /** Cancels the schedules of a bean. A method that is running finishes. */
    void cancel(Object bean) {
        var cancellation = cancellations.remove(Proxies.unwrap(bean));
        if (cancellation != null) cancellation.run();
    }

    /** Creates the beans that a refresh has destroyed, which schedules their methods. */
    void recreate() {
        for (var name : names) {
            try {
                beans.getBean(name);
            } catch (BeansException failure) {
                LOG.log(Level.ERROR, "The bean " + name + " cannot be created, so its jobs do not run until its properties are valid", failure);
            }
        }
    }
}
