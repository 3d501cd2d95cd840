package io.keystead.spring;

import static java.util.concurrent.TimeUnit.SECONDS;

import java.lang.System.Logger.Level;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import org.springframework.cloud.client.discovery.event.HeartbeatEvent;
import org.springframework.cloud.client.discovery.event.InstanceRegisteredEvent;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.ApplicationListener;
import org.springframework.context.SmartLifecycle;

/**
 * Publishes the events that Spring Cloud expects of a registry. Its health indicators wait for an {@link InstanceRegisteredEvent}, also
 * in an application that only calls others. Its gateway rebuilds its routes at each {@link HeartbeatEvent} with a new value.
 */
final class DiscoveryEvents implements SmartLifecycle, ApplicationListener<InstanceRegisteredEvent<?>> {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    /** A gateway lists all services after a heartbeat, so the changes within this time share one. */
    private static final long INTERVAL_SECS = 1;

    /** Never equals the value of another registry's heartbeat. */
    private record Version(long number) {}

    private final ServiceCatalog catalog;
    private final ApplicationEventPublisher publisher;

    private volatile boolean isInitialized;
    private volatile ScheduledExecutorService timer;
    private volatile long published;

    DiscoveryEvents(ServiceCatalog catalog, ApplicationEventPublisher publisher) {
        this.catalog = catalog;
        this.publisher = publisher;
    }

    @Override
    public void onApplicationEvent(InstanceRegisteredEvent<?> event) {
        isInitialized = true;
    }

    @Override
    public void start() {
        // The listeners of another registry's event expect its type of configuration.
        if (!isInitialized) publisher.publishEvent(new InstanceRegisteredEvent<>(this, "keystead"));
        timer = Executors.newSingleThreadScheduledExecutor(task -> {
            var thread = new Thread(task, "keystead-discovery");
            thread.setDaemon(true);
            return thread;
        });
        timer.scheduleWithFixedDelay(this::publishChange, INTERVAL_SECS, INTERVAL_SECS, SECONDS);
    }

    @Override
    public void stop() {
        timer.shutdown();
    }

    @Override
    public boolean isRunning() {
        return timer != null && !timer.isShutdown();
    }

    private void publishChange() {
        long version = catalog.version();
        if (version == published) return;
        published = version;
        try {
            publisher.publishEvent(new HeartbeatEvent(this, new Version(version)));
        } catch (RuntimeException failure) {
            LOG.log(Level.WARNING, "A listener of HeartbeatEvent failed", failure);
        }
    }
}
