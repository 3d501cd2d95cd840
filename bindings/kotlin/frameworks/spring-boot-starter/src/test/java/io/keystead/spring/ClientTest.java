package io.keystead.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.keystead.Server;
import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import io.keystead.shedlock.KeysteadLockProvider;
import io.micrometer.core.instrument.binder.MeterBinder;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import java.time.Duration;
import net.javacrumbs.shedlock.core.LockProvider;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.boot.actuate.health.HealthIndicator;
import org.springframework.boot.actuate.health.Status;

/** The client from the settings, and its health. */
@ExtendWith(KeysteadExtension.class)
@Timeout(120)
class ClientTest {
    @Test
    void the_settings_give_one_client_that_closes_with_the_application(Server server, Client outside) {
        io.keystead.async.Client async;
        try (var application = Applications.start(server, "keystead.namespace=app/", "keystead.deadline=70", "keystead.user=")) {
            application.getBean(Client.class).put("k", "v");
            assertNotNull(outside.get("app/k"));
            async = application.getBean(io.keystead.async.Client.class);
            assertEquals(Duration.ofSeconds(70), async.getDeadline());
            assertFalse(application.getBean(io.keystead.Client.class).getClosed());
            assertInstanceOf(KeysteadLockProvider.class, application.getBean(LockProvider.class));
        }
        assertTrue(async.getClosed());
    }

    @Test
    void health_is_down_while_the_cluster_is(Server server) {
        try (var application = Applications.start(server)) {
            var indicator = application.getBean(HealthIndicator.class);
            server.kill();
            var health = indicator.health();
            assertEquals(Status.DOWN, health.getStatus());
            assertTrue(health.getDetails().get("error").toString().contains(server.getEndpoint()), health::toString);
            server.start();
            while (!indicator.health().getStatus().equals(Status.UP)) assertFalse(Thread.interrupted());
        }
    }

    @Test
    void meters_follow_the_client_and_outlast_it(Server server) throws Exception {
        var registry = new SimpleMeterRegistry();
        try (var application = Applications.start(server)) {
            application.getBean(MeterBinder.class).bindTo(registry);
            var client = application.getBean(Client.class);
            client.put("k", "v");
            var connected = registry.get("keystead.client.connected").gauge();
            assertEquals(1, connected.value());
            server.kill();
            Applications.until(() -> connected.value() == 0);
            server.start();
            client.close();
            assertEquals(1, registry.get("keystead.client.calls").functionCounter().count());
        }
    }

    @Test
    void health_needs_no_permission(Server server, Client outside) throws Exception {
        var auth = outside.async().getAuth();
        auth.addUser("root", "secret").get();
        auth.addRole("root").get();
        auth.grantRole("root", "root").get();
        auth.addUser("app", "secret").get();
        auth.enable().get();
        try (var application = Applications.start(server, "keystead.user=app", "keystead.password=secret")) {
            var indicator = application.getBean(HealthIndicator.class);
            while (!indicator.health().getStatus().equals(Status.UP)) assertFalse(Thread.interrupted());
        }
    }

    @Test
    void health_can_be_turned_off(Server server) {
        try (var application = Applications.start(server, "management.health.defaults.enabled=false")) {
            assertFalse(application.containsBean("keysteadHealthIndicator"));
        }
    }
}
