package io.keystead.spring;

import io.keystead.CacheEvent;
import io.keystead.async.Cache;
import io.keystead.blocking.Client;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.SmartLifecycle;

/** Keeps the {@link StoredProperties} up to date, and the beans that are bound to them. */
final class PropertyRefresher implements SmartLifecycle {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    private final KeysteadProperties settings;
    private final StoredProperties properties;
    private final BeanRefresh beans;
    private final ConfigurableApplicationContext context;

    /** An unreachable cache would end. */
    private final List<Cache> caches = new ArrayList<>();

    /** Not the application's client, which may be a bean with another cluster or namespace than the properties came from. */
    private volatile Client client;

    PropertyRefresher(KeysteadProperties settings, StoredProperties properties, BeanRefresh beans, ConfigurableApplicationContext context) {
        this.settings = settings;
        this.properties = properties;
        this.beans = beans;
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
        EarlySettings.warn(location, stored::contains, context.getEnvironment());
        var changed = Collections.unmodifiableSet(Placeholders.withDependents(context.getEnvironment(), stored));
        LOG.log(Level.INFO, "Properties have changed in the store: " + changed);
        beans.refresh(changed);
        context.publishEvent(new PropertiesChangedEvent(changed));
    }
}
