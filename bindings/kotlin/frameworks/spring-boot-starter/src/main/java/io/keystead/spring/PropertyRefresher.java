package io.keystead.spring;

import io.keystead.CacheEvent;
import io.keystead.async.Cache;
import io.keystead.blocking.Client;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import org.springframework.aop.framework.AopInfrastructureBean;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.boot.context.properties.ConfigurationPropertiesBean;
import org.springframework.boot.context.properties.ConfigurationPropertiesBindingPostProcessor;
import org.springframework.boot.context.properties.bind.BindMethod;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.context.properties.source.ConfigurationPropertyState;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.SmartLifecycle;
import org.springframework.core.NestedExceptionUtils;

/** Keeps the {@link StoredProperties} up to date, and the beans that are bound to them. */
final class PropertyRefresher implements SmartLifecycle {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    private final KeysteadProperties settings;
    private final StoredProperties properties;
    private final ConfigurableApplicationContext context;

    /** An unreachable cache would end. */
    private final List<Cache> caches = new ArrayList<>();

    /** Not the application's client, which may be a bean with another cluster or namespace than the properties came from. */
    private volatile Client client;

    PropertyRefresher(KeysteadProperties settings, StoredProperties properties, ConfigurableApplicationContext context) {
        this.settings = settings;
        this.properties = properties;
        this.context = context;
    }

    @Override
    public void start() {
        client = settings.connect(context.getEnvironment());
        try {
            for (var location : properties.locations()) {
                var cache = client.async().cache(location.keys()).join();
                caches.add(cache);
                cache.subscribe(event -> refresh(location, event));
            }
        } catch (RuntimeException failure) {
            stop();
            throw failure;
        }
    }

    @Override
    public void stop() {
        caches.forEach(Cache::close);
        caches.clear();
        if (client != null) client.close();
        client = null;
    }

    @Override
    public boolean isRunning() {
        return client != null;
    }

    /** Before the web server and the schedulers, so that it stops after them. */
    @Override
    public int getPhase() {
        return 0;
    }

    /** Each location has a listener, and they must not bind one bean at the same time. */
    private synchronized void refresh(StoredLocation location, CacheEvent event) {
        Set<String> stored;
        try {
            stored = properties.update(location, event);
        } catch (StoredLocation.InvalidException failure) {
            LOG.log(Level.ERROR, failure.getMessage() + "; keeping the last valid values");
            return;
        }
        if (stored.isEmpty()) return;
        var changed = Placeholders.withDependents(context.getEnvironment(), stored);
        LOG.log(Level.INFO, "Properties have changed in the store: " + changed);
        for (var bean : ConfigurationPropertiesBean.getAll(context).values()) {
            if (concerns(bean, changed)) rebind(bean);
        }
        context.publishEvent(new PropertiesChangedEvent(Collections.unmodifiableSet(changed)));
    }

    private static boolean concerns(ConfigurationPropertiesBean bean, Set<String> changed) {
        var prefix = ConfigurationPropertyName.of(bean.getAnnotation().prefix());
        return changed.stream().anyMatch(name -> prefix.isAncestorOf(ConfigurationPropertyName.adapt(name, '.')));
    }

    private void rebind(ConfigurationPropertiesBean bean) {
        if (bean.asBindTarget().getBindMethod() == BindMethod.VALUE_OBJECT) {
            LOG.log(Level.WARNING, "The bean " + bean.getName() + " has no setters, so it keeps its properties until a restart");
            return;
        }
        // The proxy of a scoped bean has no state, and its target is a bean of its own.
        if (bean.getInstance() instanceof AopInfrastructureBean) return;
        var binder = context.getBean(ConfigurationPropertiesBindingPostProcessor.class);
        try {
            var prefix = ConfigurationPropertyName.of(bean.getAnnotation().prefix());
            var copy = new WorkingCopy(withoutProxies(bean.getInstance()), prefix, this::hasPropertiesBelow);
            binder.postProcessBeforeInitialization(copy.get(), bean.getName());
            copy.publish();
        } catch (RuntimeException failure) {
            var cause = NestedExceptionUtils.getMostSpecificCause(failure).getMessage();
            LOG.log(Level.ERROR, "The bean " + bean.getName() + " refuses the properties in the store: " + cause, failure);
        }
    }

    private boolean hasPropertiesBelow(ConfigurationPropertyName name) {
        for (var source : ConfigurationPropertySources.get(context.getEnvironment())) {
            if (source.containsDescendantOf(name) == ConfigurationPropertyState.PRESENT) return true;
        }
        return false;
    }

    private static Object withoutProxies(Object bean) {
        var target = AopProxyUtils.getSingletonTarget(bean);
        return target == null ? bean : withoutProxies(target);
    }
}
