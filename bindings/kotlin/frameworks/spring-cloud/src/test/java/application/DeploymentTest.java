package application;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.sun.net.httpserver.HttpServer;
import io.keystead.Endpoint;
import io.keystead.Server;
import io.keystead.blocking.Client;
import io.keystead.blocking.Registration;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.web.client.HttpClientErrorException;
import org.springframework.web.client.RestTemplate;

@Timeout(300)
class DeploymentTest {
    @ParameterizedTest(name = "reactive: {0}")
    @ValueSource(booleans = {false, true})
    void no_request_is_lost_in_a_rolling_deployment_or_an_outage(boolean reactive) throws Exception {
        // With the default of 35 s, waiting for the cache to expire would pass too.
        var builder = new SpringApplicationBuilder(Caller.class).properties(
                "keystead.discovery.enabled=true", "spring.cloud.discovery.reactive.enabled=" + reactive, "spring.cloud.loadbalancer.cache.ttl=1h");
        try (var server = new Server().start();
                var client = new Client(server.getEndpoint());
                var application = builder.properties("keystead.endpoints=" + server.getEndpoint()).run();
                var a = new Backend("a");
                var b = new Backend("b");
                var c = new Backend("c")) {
            var calls = Caller.calls(application);
            var first = a.register(client);
            var second = b.register(client);
            untilServedBy(calls, "a", "b");

            c.register(client);
            first.close();
            untilServedBy(calls, "b", "c");
            a.close();

            server.kill();
            while (application.getBean(Client.class).connectionStatus().getConnected()) untilServedBy(calls, "b", "c");
            for (var call : calls) assertEquals(Set.of("b", "c"), responders(call));
            server.start();

            second.close();
            untilServedBy(calls, "c");
            b.close();
            for (var call : calls) assertEquals(Set.of("c"), responders(call));
        }
    }

    @Test
    void the_gateway_finds_a_later_service_obeys_its_weights_and_retries_a_killed_instance() throws Exception {
        var gateway = "--spring.cloud.gateway.server.webflux.";
        try (var server = new Server().start();
                var client = new Client(server.getEndpoint());
                var application = new SpringApplicationBuilder(Caller.class).run(
                        "--keystead.endpoints=" + server.getEndpoint(),
                        "--keystead.discovery.enabled=true",
                        "--spring.cloud.loadbalancer.configurations=weighted",
                        gateway + "routes=",
                        gateway + "discovery.locator.enabled=true",
                        gateway + "default-filters[0]=Retry=3");
                var light = new Backend("light");
                var heavy = new Backend("heavy")) {
            var url = "http://127.0.0.1:" + application.getEnvironment().getProperty("local.server.port") + "/api/";
            assertEquals("no route", get(url));
            light.register(client);
            client.register("services/api", new Endpoint("http://" + heavy.address(), "{\"weight\":3}"));
            while (!get(url).equals("heavy")) Thread.sleep(10);
            assertEquals(6, Collections.frequency(Stream.generate(() -> get(url)).limit(8).toList(), "heavy"));

            light.close();
            for (int request = 0; request < 8; request++) assertEquals("heavy", get(url));
        }
    }

    private static String get(String url) {
        try {
            return new RestTemplate().getForObject(url, String.class);
        } catch (HttpClientErrorException.NotFound missing) {
            return "no route";
        }
    }

    /** Any request that fails meanwhile fails the test. */
    private static void untilServedBy(List<Callable<String>> calls, String... names) throws Exception {
        for (var call : calls) {
            while (!responders(call).equals(Set.of(names))) Thread.sleep(10);
        }
    }

    /** Round robin reaches each of the three backends that is listed. */
    private static Set<String> responders(Callable<String> call) throws Exception {
        var names = new HashSet<String>();
        for (int request = 0; request < 3; request++) names.add(call.call());
        return names;
    }

    private static final class Backend implements AutoCloseable {
        private final HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);

        Backend(String name) throws IOException {
            server.createContext("/", exchange -> {
                try (exchange) {
                    exchange.sendResponseHeaders(200, name.length());
                    exchange.getResponseBody().write(name.getBytes());
                }
            });
            server.start();
        }

        String address() {
            return "127.0.0.1:" + server.getAddress().getPort();
        }

        Registration register(Client client) {
            return client.register("services/api", new Endpoint(address()));
        }

        @Override
        public void close() {
            server.stop(0);
        }
    }
}
