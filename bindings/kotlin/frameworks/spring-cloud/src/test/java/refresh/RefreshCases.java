package refresh;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import ch.qos.logback.classic.Logger;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.slf4j.LoggerFactory;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.cloud.gateway.route.Route;
import org.springframework.cloud.gateway.route.RouteLocator;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.http.MediaType;
import org.springframework.http.RequestEntity;
import org.springframework.web.client.RestTemplate;

/** What an application sees when its stored file changes. {@link ConsulControl} shows that Spring Cloud Consul does the same. */
@Timeout(300)
abstract class RefreshCases {
    private static final List<String> LEVELS = List.of("ERROR", "WARN", "INFO", "DEBUG");
    private static final String FILE = """
            shop.price: %1$d
            logging.level.shop: %2$s
            spring.cloud.gateway.server.webflux.routes:
              - {id: route-%1$d, uri: "http://127.0.0.1:1", predicates: [Path=/shop/**]}
            """;

    abstract void store(String file) throws Exception;

    /** The arguments that make an application read the stored file. */
    abstract List<String> arguments(boolean bootstrap);

    @ParameterizedTest(name = "bootstrap phase: {0}")
    @ValueSource(booleans = {false, true})
    void everything_follows_the_store_before_and_after_a_refresh_by_the_actuator(boolean bootstrap) throws Exception {
        storeVersion(0);
        try (var application = start(bootstrap)) {
            assertEquals(bootstrap, application.getParent() != null);
            assertHasVersion(application, 0);
            assertFollowsChange(application, 1);
            for (int version = 2; version <= 3; version++) {
                // With the bootstrap phase, Spring Cloud also reports keys of its own.
                var keys = refreshByActuator(application);
                assertFalse(keys.contains("shop") || keys.contains("routes"), keys);
                assertHasVersion(application, version - 1);
                assertFollowsChange(application, version);
            }
            store("shop.price: 3\nspring.cloud.gateway.server.webflux.routes: []");
            untilRoutesAre(application, List.of());
        }
    }

    private ConfigurableApplicationContext start(boolean bootstrap) {
        var common = Stream.of(
                "--spring.cloud.bootstrap.enabled=" + bootstrap,
                "--spring.cloud.refresh.never-refreshable=fixed",
                "--management.endpoints.web.exposure.include=refresh");
        return new SpringApplicationBuilder(Shop.class).run(Stream.concat(common, arguments(bootstrap).stream()).toArray(String[]::new));
    }

    final void storeVersion(int version) throws Exception {
        store(FILE.formatted(version, LEVELS.get(version)));
    }

    /** Returns the changed keys, as JSON. */
    private static String refreshByActuator(ApplicationContext application) throws InterruptedException {
        var url = "http://127.0.0.1:" + application.getEnvironment().getProperty("local.server.port") + "/actuator/refresh";
        var request = RequestEntity.post(url).contentType(MediaType.APPLICATION_JSON).build();
        var keys = new RestTemplate().exchange(request, String.class).getBody();
        application.getBean(Shop.class).refreshes.take();
        return keys;
    }

    private void assertFollowsChange(ApplicationContext application, int version) throws Exception {
        var shop = application.getBean(Shop.class);
        shop.steps.clear();
        storeVersion(version);
        var keys = shop.refreshes.take();
        assertTrue(keys.containsAll(Set.of("shop.price", "logging.level.shop")), keys::toString);
        assertHasVersion(application, version);

        // The starter binds a copy before it destroys the bean, so the binding has no fixed place among the callbacks.
        for (var bean : List.of("plain: ", "scoped: ")) {
            var steps = shop.steps.stream().filter(step -> step.startsWith(bean)).map(step -> step.substring(bean.length())).toList();
            var callbacks = List.of(
                    "@PreDestroy " + (version - 1), "destroy " + (version - 1), "@PostConstruct " + version, "afterPropertiesSet " + version);
            assertEquals(List.of("bind " + version), steps.stream().filter(step -> step.startsWith("bind")).toList(), bean);
            assertEquals(callbacks, steps.stream().filter(step -> !step.startsWith("bind")).toList(), bean);
        }
        assertEquals(0, price(application, "fixed"));
    }

    private static void assertHasVersion(ApplicationContext application, int version) throws InterruptedException {
        assertEquals(version, price(application, "plain"));
        assertEquals(version, price(application, "scoped"));
        assertEquals(String.valueOf(version), application.getBean(Shop.Banner.class).text());
        assertEquals(LEVELS.get(version), String.valueOf(((Logger) LoggerFactory.getLogger("shop")).getLevel()));
        untilRoutesAre(application, List.of("route-" + version));
    }

    /** The gateway builds its routes in the background. */
    private static void untilRoutesAre(ApplicationContext application, List<String> ids) throws InterruptedException {
        var routes = application.getBean(RouteLocator.class).getRoutes().map(Route::getId).collectList();
        while (!ids.equals(routes.block())) Thread.sleep(10);
    }

    static int price(ApplicationContext application, String bean) {
        return application.getBean(bean, Shop.Prices.class).getPrice();
    }
}
