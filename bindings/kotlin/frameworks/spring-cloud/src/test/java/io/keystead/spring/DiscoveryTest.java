package io.keystead.spring;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.mockito.ArgumentMatchers.any;
import static org.mockito.ArgumentMatchers.eq;
import static org.mockito.Mockito.mock;
import static org.mockito.Mockito.never;
import static org.mockito.Mockito.verify;
import static org.mockito.Mockito.when;
import static org.springframework.cloud.loadbalancer.core.CachingServiceInstanceListSupplier.SERVICE_INSTANCE_CACHE_NAME;

import io.keystead.Access;
import io.keystead.Endpoint;
import io.keystead.Keys;
import io.keystead.KeysteadException;
import io.keystead.Server;
import io.keystead.async.Resolver;
import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.cloud.client.discovery.ReactiveDiscoveryClient;
import org.springframework.cloud.client.discovery.event.HeartbeatEvent;
import org.springframework.cloud.client.discovery.health.DiscoveryClientHealthIndicator;
import org.springframework.cloud.client.loadbalancer.LoadBalancerClient;
import org.springframework.cloud.client.loadbalancer.LoadBalancerUriTools;
import org.springframework.cloud.loadbalancer.cache.LoadBalancerCacheManager;
import org.springframework.context.ConfigurableApplicationContext;

@ExtendWith(KeysteadExtension.class)
@Timeout(300)
class DiscoveryTest {
    private static final String OTHER_REGISTRY = "spring.cloud.discovery.client.simple.instances.old[0].uri=http://127.0.0.1:9";

    @EnableAutoConfiguration
    static class Application {}

    private static ConfigurableApplicationContext start(Server server, String... settings) {
        return new SpringApplicationBuilder(Application.class).web(WebApplicationType.NONE)
                .properties("keystead.endpoints=" + server.getEndpoint(), "spring.cloud.gateway.server.webflux.enabled=false")
                .properties(settings)
                .run();
    }

    private static List<Integer> ports(List<ServiceInstance> instances) {
        return instances.stream().map(ServiceInstance::getPort).toList();
    }

    @Test
    void discovery_is_off_by_default(Server server, Client client) {
        client.register("services/api", new Endpoint("127.0.0.1:1"));
        try (var application = start(server, OTHER_REGISTRY)) {
            assertEquals(List.of("old"), application.getBean(DiscoveryClient.class).getServices());
            assertEquals(List.of("old"), application.getBean(ReactiveDiscoveryClient.class).getServices().collectList().block());
        }
    }

    @Test
    void another_discovery_client_keeps_its_services_and_its_cache(Server server, Client client) {
        client.register("shop/api", new Endpoint("127.0.0.1:1"));
        client.register("shop/old", new Endpoint("127.0.0.1:2"));
        try (var application = start(server, OTHER_REGISTRY, "keystead.discovery.enabled=true", "keystead.discovery.prefix=shop")) {
            assertEquals(List.of(9), ports(application.getBean(DiscoveryClient.class).getInstances("old")));
            var balancer = application.getBean(LoadBalancerClient.class);
            assertEquals(1, balancer.choose("api").getPort());
            assertEquals(9, balancer.choose("old").getPort());
            assertNotNull(application.getBean(LoadBalancerCacheManager.class).getCache(SERVICE_INSTANCE_CACHE_NAME).get("old"));
        }
    }

    @Test
    void a_service_has_only_its_own_usable_endpoints(Client client) {
        for (var address : List.of("127.0.0.1:1", "127.0.0.1:70000", "no-port")) client.register("services/api", new Endpoint(address));
        client.register("services/api/admin", new Endpoint("127.0.0.1:2"));
        client.register("other/api", new Endpoint("127.0.0.1:3"));
        try (var catalog = new ServiceCatalog(client.async(), "services/")) {
            assertEquals(List.of(1), ports(new KeysteadDiscoveryClient(catalog).getInstances("api")));
            assertEquals(List.of("api", "api/admin"), new KeysteadDiscoveryClient(catalog).getServices());
            assertEquals(List.of("api", "api/admin"), new KeysteadReactiveDiscoveryClient(catalog).getServices().collectList().block());
        }
    }

    @Test
    void a_registration_means_the_same_as_to_other_callers() throws Exception {
        for (var line : Files.readAllLines(Path.of("../../../../client/tests/endpoints.tsv"))) {
            if (line.startsWith("#")) continue;
            var fields = line.split("\t");
            var uri = KeysteadServiceInstance.of("api", new Endpoint(fields[0], fields[1]))
                    .map(instance -> LoadBalancerUriTools.reconstructURI(instance, URI.create("http://api")).toString());
            assertEquals(fields[2], uri.orElse("-"), line);
        }
    }

    @Test
    void a_user_who_may_not_list_the_services_is_healthy_and_gets_heartbeats() throws Exception {
        try (var server = new Server().start(); var admin = new Client(server.getEndpoint())) {
            var auth = admin.async().getAuth();
            for (var name : List.of("root", "shop")) {
                auth.addRole(name).join();
                auth.addUser(name, "secret").join();
                auth.grantRole(name, name).join();
            }
            auth.grantPermission("shop", Access.READ_WRITE, Keys.prefix("services/api/")).join();
            auth.enable().join();

            try (var application = start(server, "keystead.discovery.enabled=true", "keystead.user=shop", "keystead.password=secret")) {
                var discovery = application.getBean(DiscoveryClient.class);
                assertEquals(List.of(), discovery.getInstances("api"));
                var heartbeat = new CountDownLatch(1);
                application.addApplicationListener(event -> {
                    if (event instanceof HeartbeatEvent) heartbeat.countDown();
                });
                application.getBean(Client.class).register("services/api", new Endpoint("127.0.0.1:1"));
                heartbeat.await();

                assertEquals(List.of("api"), discovery.getServices());
                assertEquals("UP", application.getBean(DiscoveryClientHealthIndicator.class).health().getStatus().getCode());
            }
        }
    }

    @Test
    void a_first_lookup_that_fails_is_not_remembered() throws Exception {
        try (var server = new Server().start();
                var backend = new Client(server.getEndpoint());
                var client = new Client(List.of(server.getEndpoint()), options -> options.setDeadline(Duration.ofSeconds(1)));
                var catalog = new ServiceCatalog(client.async(), "services/")) {
            server.kill();
            var reactive = new KeysteadReactiveDiscoveryClient(catalog).getInstances("api").collectList();
            var failing = reactive.toFuture();
            assertThrows(KeysteadException.class, () -> new KeysteadDiscoveryClient(catalog).getInstances("api"));
            assertEquals(List.of(), failing.get());
            server.start();
            backend.register("services/api", new Endpoint("127.0.0.1:1"));
            while (reactive.block().isEmpty()) Thread.sleep(10);
        }
    }

    @Test
    void an_empty_service_has_the_endpoint_that_its_resolver_falls_back_to() {
        var resolver = mock(Resolver.class);
        when(resolver.pick()).thenReturn(new Endpoint("127.0.0.1:1"), new Endpoint("127.0.0.1:2"), null);
        var service = new FollowedService("api", resolver);
        for (var expected : List.of(List.of(1), List.of(2), List.of())) assertEquals(expected, ports(service.instances()));
    }

    @Test
    void the_least_recently_used_of_too_many_services_is_dropped() {
        var client = mock(io.keystead.async.Client.class);
        Resolver busy = mock(), idle = mock();
        when(client.resolve(any(), any())).thenReturn(completedFuture(idle));
        when(client.resolve(eq("busy"), any())).thenReturn(completedFuture(busy));
        var catalog = new ServiceCatalog(client, "");
        for (int number = 0; number < 1000; number++) {
            if (number % 500 == 0) catalog.instances("busy");
            catalog.instances("idle-" + number);
        }
        verify(idle).close();
        verify(busy, never()).close();
    }

    @Test
    void metadata_becomes_the_text_that_the_load_balancer_reads() {
        var json = "{\"zone\":\"a\",\"weight\":3.0,\"load\":0.5,\"tags\":[\"x\",\"y\"],\"none\":null,\"nested\":{}}";
        assertEquals(Map.of("zone", "a", "weight", "3", "load", "0.5", "tags", "x,y"), instance(json).getMetadata());
        for (var other : List.of("null", "7", "[1]", "\"text\"")) assertEquals(Map.of(), instance(other).getMetadata());
    }

    @Test
    void a_request_uses_tls_if_it_or_the_instance_asks_for_that() {
        var secure = URI.create("https://[::1]:8443/");
        assertEquals(secure, LoadBalancerUriTools.reconstructURI(instance("null"), URI.create("https://api/")));
        assertEquals(secure, LoadBalancerUriTools.reconstructURI(instance("{\"secure\":true}"), URI.create("http://api/")));
    }

    private static ServiceInstance instance(String metadata) {
        return KeysteadServiceInstance.of("api", new Endpoint("[::1]:8443", metadata)).orElseThrow();
    }
}
