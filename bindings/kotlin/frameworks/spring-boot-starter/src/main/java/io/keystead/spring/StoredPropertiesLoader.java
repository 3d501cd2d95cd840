package io.keystead.spring;

import io.keystead.KeyValue;
import io.keystead.Keys;
import io.keystead.KeysteadException;
import io.keystead.blocking.Client;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.StandardEnvironment;

/**
 * Adds the {@link StoredProperties} to the environment before any bean exists. An import in {@code spring.config.import} would run too
 * early: it does not see the endpoints in the file of a profile.
 */
final class StoredPropertiesLoader implements ApplicationContextInitializer<ConfigurableApplicationContext> {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    @Override
    public void initialize(ConfigurableApplicationContext context) {
        if (!KeysteadEnabled.in(context.getEnvironment())) return;
        var settings = Binder.get(context.getEnvironment()).bindOrCreate(KeysteadProperties.PREFIX, KeysteadProperties.class);
        if (settings.config().prefixes().isEmpty()) return;

        var properties = new StoredProperties(settings.config().prefixes());
        boolean waits = KeysteadProperties.startsOffline(context.getEnvironment());
        try (var client = settings.connect(context.getEnvironment())) {
            properties.prefixes().forEach(prefix -> properties.replace(prefix, read(client, prefix, waits)));
        }
        // The command line, system properties and variables override the store, and the store overrides the files.
        var sources = context.getEnvironment().getPropertySources();
        if (sources.contains(StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME)) {
            sources.addAfter(StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME, properties);
        } else {
            sources.addFirst(properties);
        }
        context.getBeanFactory().registerSingleton("keysteadPropertyRefresher", new PropertyRefresher(settings, properties, context));
    }

    /** Beans must not be created with the defaults of stored properties, so an offline start waits for them. */
    private static List<KeyValue> read(Client client, String prefix, boolean waits) {
        while (true) {
            try {
                var kvs = new ArrayList<KeyValue>();
                client.scan(Keys.prefix(prefix), kvs::add);
                return kvs;
            } catch (KeysteadException failure) {
                var message = "Cannot read the properties below \"" + prefix + "\": " + failure.getMessage();
                if (!waits || !failure.getRetryable() || Thread.currentThread().isInterrupted()) throw new IllegalStateException(message, failure);
                // The client has retried until its deadline, so this loop needs no pause.
                LOG.log(Level.WARNING, message + "; waiting for the cluster");
            }
        }
    }
}
