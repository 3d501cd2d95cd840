package io.keystead.spring;

import static io.keystead.spring.Applications.until;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.keystead.Endpoint;
import io.keystead.Server;
import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.boot.web.context.WebServerGracefulShutdownLifecycle;
import org.springframework.context.SmartLifecycle;
import org.springframework.context.support.GenericApplicationContext;

@ExtendWith(KeysteadExtension.class)
@Timeout(120)
class RegistrationTest {
    private static final String SERVICE = "keystead.registration.service=services/api";

    @Test
    void an_application_is_registered_while_it_is_ready(Server server, Client client) throws Exception {
        var builder = Applications.of(server, SERVICE, "server.address=::1", "local.server.port=8080", "keystead.registration.drain=0")
                .properties("keystead.registration.zone=a\"", "keystead.registration.weight=3", "keystead.registration.metadata.v=1");
        try (var application = builder.run(); var resolver = client.resolve("services/api")) {
            var metadata = "{\"v\":\"1\",\"zone\":\"a\\\"\",\"weight\":3.0}";
            assertEquals(List.of(new Endpoint("[::1]:8080", metadata)), resolver.getEndpoints());
            AvailabilityChangeEvent.publish(application, ReadinessState.REFUSING_TRAFFIC);
            until(() -> resolver.getEndpoints().isEmpty());
            AvailabilityChangeEvent.publish(application, ReadinessState.ACCEPTING_TRAFFIC);
            until(() -> !resolver.getEndpoints().isEmpty());
        }
        assertEquals(List.of(), client.services());
    }

    @Test
    void callers_find_an_application_by_its_tags(Server server, Client client) {
        var builder = Applications.of(server, SERVICE, "keystead.registration.tags=blue, ${MISSING:}, v2", "keystead.registration.drain=0")
                .properties("keystead.registration.host=api-1", "keystead.registration.port=80");
        try (var application = builder.run(); var resolver = client.resolve("services/api", options -> options.setTags(List.of("v2")))) {
            assertTrue(application.isRunning());
            assertEquals(List.of("blue", "v2"), resolver.getEndpoints().get(0).tags());
        }
    }

    @Test
    void the_web_server_runs_until_the_application_has_drained(Server server, Client client) throws Exception {
        var web = new WebServer();
        var application = Applications.of(server, SERVICE, "keystead.registration.drain=1h")
                .properties("keystead.registration.host=api-1", "keystead.registration.port=80")
                .initializers((GenericApplicationContext context) -> context.registerBean(WebServer.class, () -> web))
                .run();
        assertEquals(1, client.services().size());
        var closing = new Thread(application::close);
        closing.start();
        until(() -> client.services().isEmpty());
        assertTrue(web.isRunning());
        closing.interrupt();
        closing.join();
    }

    @Test
    void an_application_starts_before_its_cluster() throws Exception {
        try (var server = new Server().start(); var client = new Client(server.getEndpoint())) {
            server.kill();
            var builder = Applications.of(server, SERVICE, "keystead.offline-start=true", "keystead.registration.drain=0")
                    .properties("keystead.registration.host=api-1", "keystead.registration.port=80");
            try (var application = builder.run()) {
                assertTrue(application.isRunning());
                server.start();
                until(() -> !client.services().isEmpty());
            }
        }
    }

    @Test
    void an_application_without_a_port_does_not_start(Server server) {
        var failure = assertThrows(IllegalStateException.class, () -> Applications.start(server, SERVICE, "server.address=10.0.0.1"));
        assertTrue(failure.getMessage().contains("keystead.registration.port"), failure::getMessage);
    }

    @Test
    void discovery_without_spring_cloud_does_not_start(Server server) {
        var failure = assertThrows(RuntimeException.class, () -> Applications.start(server, "keystead.discovery.enabled=true"));
        assertTrue(failure.getMessage().contains("spring-cloud-starter-loadbalancer"), failure::getMessage);
    }

    /** Has the phase in which Spring Boot's web servers stop taking requests. */
    static final class WebServer implements SmartLifecycle {
        private volatile boolean running;

        @Override
        public void start() {
            running = true;
        }

        @Override
        public void stop() {
            running = false;
        }

        @Override
        public boolean isRunning() {
            return running;
        }

        @Override
        public int getPhase() {
            return WebServerGracefulShutdownLifecycle.SMART_LIFECYCLE_PHASE;
        }
    }
}
