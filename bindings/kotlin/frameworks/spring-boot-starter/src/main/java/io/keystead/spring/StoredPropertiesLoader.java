package io.keystead.spring;

import io.keystead.KeyValue;
import io.keystead.KeysteadException;
import io.keystead.blocking.Client;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.ConfigurableEnvironment;

/**
 * Adds the {@link StoredProperties} to the environment before any bean exists. An import in {@code spring.config.import} would run too
 * early: it does not see the endpoints in the file of a profile.
 */
final class StoredPropertiesLoader implements ApplicationContextInitializer<ConfigurableApplicationContext> {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    @Override
    public void initialize(ConfigurableApplicationContext context) {
        var environment = context.getEnvironment();
        boolean isTemporary = SpringCloud.isTemporary(environment);
        if (isTemporary && !SpringCloud.isBootstrap(environment)) {
            // The running application's sources are current. Sources from here would replace them, and never change.
            StoredProperties.removeInherited(environment.getPropertySources());
            return;
        }
        if (!KeysteadEnabled.in(environment)) return;
        var settings = Binder.get(environment).bindOrCreate(KeysteadProperties.PREFIX, KeysteadProperties.class);
        var locations = locations(settings, context);
        if (locations.isEmpty()) return;
        if (isTemporary) {
            loadForRefresh(settings, locations, environment);
            return;
        }

        var properties = load(settings, locations, environment, KeysteadProperties.startsOffline(environment));
        locations.forEach(location -> EarlySettings.warn(location, name -> true, environment));
        var beans = SpringCloud.refreshes(environment) ? new CloudRefresh(context) : new BeanRefresh(context);
        beans.start();
        context.getBeanFactory().registerSingleton("keysteadPropertyRefresher", new PropertyRefresher(settings, properties, beans, context));
    }

    /** The bootstrap context's other sources, such as Vault, may have settings in the store. Most have none, so a failure is not fatal. */
    private static void loadForRefresh(KeysteadProperties settings, List<StoredLocation> locations, ConfigurableEnvironment environment) {
        try {
            load(settings, locations, environment, false);
        } catch (IllegalStateException | KeysteadException failure) {
            LOG.log(Level.WARNING, failure.getMessage() + "; the bootstrap phase of this refresh runs without the stored properties");
        }
    }

    private static StoredProperties load(
            KeysteadProperties settings, List<StoredLocation> locations, ConfigurableEnvironment environment, boolean waits) {
        try (var client = settings.connect(environment)) {
            locations.forEach(location -> location.replace(read(client, location, waits)));
        }
        return new StoredProperties(locations, environment.getPropertySources());
    }

    /** In the order in which they override each other. One that is listed twice keeps its first place. */
    private static List<StoredLocation> locations(KeysteadProperties settings, ConfigurableApplicationContext context) {
        var locations = new LinkedHashMap<String, StoredLocation>();
        for (var key : KeysteadProperties.configFiles(context.getEnvironment())) {
            locations.put(key, new StoredFile(key, context.getEnvironment(), context.getClassLoader()));
        }
        settings.config().prefixes().stream().map(StoredPrefix::new).forEach(prefix -> locations.put(prefix.name(), prefix));
        return List.copyOf(locations.values());
    }

    /** Beans must not be created with the defaults of stored properties, so an offline start waits for them. */
    private static List<KeyValue> read(Client client, StoredLocation location, boolean waits) {
        while (true) {
            try {
                var kvs = new ArrayList<KeyValue>();
                client.scan(location.keys(), kvs::add);
                return kvs;
            } catch (KeysteadException failure) {
                var message = "Cannot read the properties in \"" + location.name() + "\": " + failure.getMessage();
                if (!waits || !failure.getRetryable() || Thread.currentThread().isInterrupted()) throw new IllegalStateException(message, failure);
                // The client has retried until its deadline, so this loop needs no pause.
                LOG.log(Level.WARNING, message + "; waiting for the cluster");
            }
        }
    }
}
