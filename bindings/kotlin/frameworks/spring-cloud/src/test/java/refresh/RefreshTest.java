package refresh;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.keystead.Server;
import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import io.keystead.spring.PropertiesChangedEvent;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.cloud.autoconfigure.ConfigurationPropertiesRebinderAutoConfiguration;
import org.springframework.cloud.autoconfigure.RefreshAutoConfiguration;
import org.springframework.cloud.bootstrap.config.PropertySourceLocator;
import org.springframework.cloud.context.environment.EnvironmentChangeEvent;
import org.springframework.cloud.context.refresh.ContextRefresher;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.PayloadApplicationEvent;
import org.springframework.core.env.Environment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.PropertySource;
import org.springframework.scheduling.config.ScheduledTaskHolder;

/** The common cases, and the guarantees that the starter has beyond them. */
@ExtendWith(KeysteadExtension.class)
class RefreshTest extends RefreshCases {
    private final Semaphore changes = new Semaphore(0);
    private Server server;
    private Client client;

    @ImportAutoConfiguration({RefreshAutoConfiguration.class, ConfigurationPropertiesRebinderAutoConfiguration.class})
    @EnableConfigurationProperties
    static class OnlyRefresh {}

    /** A source of the bootstrap phase, such as Vault, whose settings are in the store. */
    static class Locator implements PropertySourceLocator {
        @Override
        public PropertySource<?> locate(Environment environment) {
            return new MapPropertySource("located", Map.of("located", environment.getProperty("shop.price", "none")));
        }
    }

    @BeforeEach
    void connect(Server server, Client client) {
        this.server = server;
        this.client = client;
    }

    @Override
    void store(String file) {
        client.put("shop.yml", file);
    }

    @Override
    List<String> arguments(boolean bootstrap) {
        return List.of("--keystead.endpoints=" + server.getEndpoint(), "--keystead.config.files=shop.yml");
    }

    @Test
    void a_bean_refuses_an_invalid_value_and_a_failing_listener_stops_no_refresh() throws Exception {
        storeVersion(0);
        try (var application = startWithoutGateway()) {
            var shop = application.getBean(Shop.class);
            shop.steps.clear();
            change("shop.price: many");
            assertEquals(List.of(), shop.steps.stream().filter(step -> step.startsWith("plain")).toList());

            application.addApplicationListener(event -> {
                if (event instanceof EnvironmentChangeEvent) throw new IllegalStateException("planted");
            });
            change("shop.price: 1");
            assertEquals(List.of(1, 1), List.of(price(application, "plain"), price(application, "scoped")));
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"@PostConstruct", "afterPropertiesSet"})
    void a_bean_that_rejects_a_value_while_it_initialises_runs_with_the_old_ones(String callback) throws Exception {
        store("pool: {threads: 4, queue.size: 10}");
        try (var application = startWithoutGateway("spring.main.sources=" + Pool.class.getName())) {
            var pool = application.getBean(Pool.class);
            change("pool: {threads: 5, queue.size: 20, rejected-in: '" + callback + "'}");
            assertEquals(List.of(4, 10, List.of(4)), List.of(pool.threads, pool.getQueue().size, pool.running));
            change("pool: {threads: 6, queue.size: 30}");
            assertEquals(List.of(6, 30, List.of(6)), List.of(pool.threads, pool.getQueue().size, pool.running));
        }
    }

    @Test
    void a_job_in_the_refresh_scope_has_one_schedule_with_the_latest_valid_values() throws Exception {
        store("report.copies: 1");
        try (var application = startWithoutGateway("spring.main.sources=" + Reports.class.getName())) {
            var sent = application.getBean(Reports.class).sent;
            var scheduler = application.getBean(ScheduledTaskHolder.class);
            assertEquals(1, sent.take());
            for (int copies = 2; copies <= 3; copies++) {
                // Nothing uses the bean, which would create it again.
                change("report.copies: " + copies);
                assertEquals(1, scheduler.getScheduledTasks().size());
                while (sent.take() != copies) continue;

                change("report.copies: many");
                assertEquals(0, scheduler.getScheduledTasks().size());
            }
        }
    }

    @Test
    void without_the_refresh_of_spring_cloud_a_bean_is_only_bound() throws Exception {
        storeVersion(0);
        try (var application = startWithoutGateway("spring.cloud.refresh.enabled=false")) {
            var shop = application.getBean(Shop.class);
            shop.steps.clear();
            change("shop.price: 1");
            assertEquals(List.of("plain: bind 1", "fixed: bind 1"), shop.steps);
        }
    }

    @Test
    void a_bootstrap_refresh_passes_the_store_to_other_sources_and_survives_an_outage() throws Exception {
        storeVersion(0);
        try (var application = startWithoutGateway(
                "spring.cloud.bootstrap.enabled=true",
                "spring.cloud.bootstrap.sources=" + Locator.class.getName(),
                "keystead.offline-start=true")) {
            var refresher = application.getBean(ContextRefresher.class);
            change("shop.price: 1");
            refresher.refresh();
            assertEquals("1", application.getEnvironment().getProperty("located"));

            server.kill();
            // Only the refresh's own connection gets this deadline.
            var defaults = (MapPropertySource) application.getEnvironment().getPropertySources().get("defaultProperties");
            defaults.getSource().put("keystead.deadline", "100ms");
            refresher.refresh();
            assertEquals(1, price(application, "scoped"));
            server.start();
            client.get("connected");
            change("shop.price: 2");
            assertEquals(2, price(application, "scoped"));
        }
    }

    private ConfigurableApplicationContext startWithoutGateway(String... settings) {
        var application = new SpringApplicationBuilder(Shop.class, OnlyRefresh.class)
                .web(WebApplicationType.NONE)
                .properties("spring.boot.enableautoconfiguration=false")
                .properties(settings)
                .run(arguments(false).toArray(String[]::new));
        application.addApplicationListener(event -> {
            if (event instanceof PayloadApplicationEvent<?> it && it.getPayload() instanceof PropertiesChangedEvent) changes.release();
        });
        return application;
    }

    private void change(String file) throws InterruptedException {
        store(file);
        changes.acquire();
    }
}
