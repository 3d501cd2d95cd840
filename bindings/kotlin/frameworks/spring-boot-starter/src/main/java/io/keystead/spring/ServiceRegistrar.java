package io.keystead.spring;

import static io.keystead.spring.KeysteadProperties.given;

import io.keystead.Check;
import io.keystead.Endpoint;
import io.keystead.KeysteadException;
import io.keystead.blocking.Client;
import io.keystead.blocking.Registration;
import java.lang.System.Logger.Level;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Optional;
import java.util.Set;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.LivenessState;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.boot.json.JsonWriter;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationListener;
import org.springframework.context.SmartLifecycle;

/**
 * Keeps the application in the service registry while it is ready and live. Its phase is the last to start, so at shutdown it drains
 * before the web server stops taking requests.
 */
final class ServiceRegistrar implements SmartLifecycle, ApplicationListener<AvailabilityChangeEvent<?>> {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");
    private static final Set<String> WILDCARDS = Set.of("0.0.0.0", "::", "[::]");

    /** The check only reads two fields. */
    private static final Duration CHECK_INTERVAL = Duration.ofMillis(500);

    /** Spring refuses traffic just before it stops this bean. One failure would log that as a fault. */
    private static final int FAILURES = 2;

    private final Client client;
    private final KeysteadProperties.Registration settings;
    private final ApplicationContext context;

    private volatile boolean running;
    private volatile boolean ready;
    private volatile boolean live = true;
    private Registration registration;

    ServiceRegistrar(Client client, KeysteadProperties.Registration settings, ApplicationContext context) {
        this.client = client;
        this.settings = settings;
        this.context = context;
    }

    @Override
    public void onApplicationEvent(AvailabilityChangeEvent<?> event) {
        // The context of a management port announces its own end to its parent.
        if (event.getSource() instanceof ApplicationContext source && source != context) return;
        if (event.getState() instanceof LivenessState state) live = state == LivenessState.CORRECT;
        if (event.getState() instanceof ReadinessState state) ready = state == ReadinessState.ACCEPTING_TRAFFIC;
        registerIfReady();
    }

    @Override
    public void start() {
        running = true;
        registerIfReady();
    }

    @Override
    public synchronized void stop() {
        running = false;
        if (registration == null) return;
        try (var ending = registration) {
            registration = null;
            ending.drain(settings.drain());
        } catch (KeysteadException failure) {
            LOG.log(Level.WARNING, "The application could not drain, and may stay registered until its lease ends", failure);
        }
    }

    @Override
    public boolean isRunning() {
        return running;
    }

    private synchronized void registerIfReady() {
        if (!running || !ready || registration != null || given(settings.service()).isEmpty()) return;
        var endpoint = endpoint();
        var check = Check.blocking(this::available).interval(CHECK_INTERVAL).failureThreshold(FAILURES).timeout(settings.ttl());
        registration = client.register(settings.service(), endpoint, check, settings.ttl());
        LOG.log(Level.INFO, "Keeping " + endpoint.getAddress() + " registered with " + settings.service());
    }

    private boolean available() {
        if (!live) throw new IllegalStateException("the application is broken");
        if (!ready) throw new IllegalStateException("the application refuses traffic");
        return true;
    }

    private Endpoint endpoint() {
        var endpoint = new Endpoint(address(), metadata());
        var tags = settings.tags().stream().flatMap(tag -> given(tag).stream()).toArray(String[]::new);
        return tags.length == 0 ? endpoint : endpoint.withTags(tags);
    }

    private String address() {
        var environment = context.getEnvironment();
        var host = given(settings.host())
                .or(() -> given(environment.getProperty("server.address")).filter(address -> !WILDCARDS.contains(address)))
                .orElseGet(ServiceRegistrar::addressOfThisMachine);
        int port = Optional.ofNullable(settings.port())
                .or(() -> Optional.ofNullable(environment.getProperty("local.server.port", Integer.class)))
                .orElseThrow(() -> new IllegalStateException("The application has no web server: set keystead.registration.port"));
        return (host.contains(":") && !host.startsWith("[") ? "[" + host + "]" : host) + ":" + port;
    }

    private static String addressOfThisMachine() {
        var advice = "This machine's name has no address that others can reach: set keystead.registration.host";
        try {
            var address = InetAddress.getLocalHost();
            if (address.isLoopbackAddress()) throw new IllegalStateException(advice);
            return address.getHostAddress();
        } catch (UnknownHostException failure) {
            throw new IllegalStateException(advice, failure);
        }
    }

    private String metadata() {
        var fields = new LinkedHashMap<String, Object>(settings.metadata());
        given(settings.zone()).ifPresent(zone -> fields.put("zone", zone));
        if (settings.weight() != null) fields.put("weight", settings.weight());
        return fields.isEmpty() ? "null" : JsonWriter.standard().writeToString(fields);
    }
}
