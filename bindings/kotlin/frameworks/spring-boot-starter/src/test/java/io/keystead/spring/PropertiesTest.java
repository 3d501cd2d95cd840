package io.keystead.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.keystead.Server;
import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.event.EventListener;
import org.springframework.validation.Errors;
import org.springframework.validation.Validator;

/** Properties from the store. */
@ExtendWith(KeysteadExtension.class)
@Timeout(120)
class PropertiesTest {
    private static final String PREFIXES = "keystead.config.prefixes=config/all,config/shop/";

    @ConfigurationProperties("shop")
    static class Shop implements Validator {
        final BlockingQueue<Set<String>> changes = new LinkedBlockingQueue<>();
        private volatile int mostItems;

        public void setMostItems(int mostItems) {
            this.mostItems = mostItems;
        }

        @EventListener
        void changed(PropertiesChangedEvent event) {
            changes.add(event.names());
        }

        @Override
        public boolean supports(Class<?> type) {
            return type == Shop.class;
        }

        @Override
        public void validate(Object shop, Errors errors) {
            if (((Shop) shop).mostItems < 0) errors.reject("negative");
        }
    }

    @Test
    void the_store_ranks_between_the_command_line_and_the_files(Server server, Client client) {
        client.put("config/all/a/b", "all");
        client.put("config/all/c", "all");
        client.put("config/shop/c", "\uFEFFgrüße");
        client.put("config/shop/d", "shop");
        client.put("config/allowed", "another prefix");
        try (var application = Applications.of(server, PREFIXES, "a.b=file").run("--d=argument")) {
            var environment = application.getEnvironment();
            assertEquals("all", environment.getProperty("a.b"));
            assertEquals("grüße", environment.getProperty("c"));
            assertEquals("argument", environment.getProperty("d"));
            assertNull(environment.getProperty("owed"));
        }
    }

    @Test
    void a_bean_follows_the_store_and_refuses_bad_values(Server server, Client client) throws Exception {
        client.put("config/shop/shop/most-items", "2");
        try (var application = Applications.of(server, PREFIXES, "shop.most-items=1").sources(Shop.class).run()) {
            var shop = application.getBean(Shop.class);
            assertEquals(2, shop.mostItems);
            for (var refused : new String[] {"many", "-1"}) {
                client.put("config/shop/shop/most-items", refused);
                assertEquals(Set.of("shop.most-items"), shop.changes.take());
                assertEquals(2, shop.mostItems);
            }
            server.kill();
            server.start();
            client.get("connected");
            client.put("config/shop/shop/most-items", "3\n");
            shop.changes.take();
            assertEquals(3, shop.mostItems);
            client.delete("config/shop/shop/most-items");
            shop.changes.take();
            assertEquals(1, shop.mostItems);
        }
    }

    static class Limits {
        private volatile List<String> blocked = new ArrayList<>();
        private final Map<String, Integer> quotas = new HashMap<>();

        public List<String> getBlocked() {
            return blocked;
        }

        public void setBlocked(List<String> blocked) {
            this.blocked = blocked;
        }

        public Map<String, Integer> getQuotas() {
            return quotas;
        }
    }

    /** It has no default constructor, and is valid only with the name from its bean method. */
    static class Mail implements Validator {
        private final Limits limits = new Limits();
        private final String name;
        private volatile String host;

        Mail(String name) {
            this.name = name;
        }

        public Limits getLimits() {
            return limits;
        }

        public void setHost(String host) {
            this.host = host;
        }

        @Override
        public boolean supports(Class<?> type) {
            return type == Mail.class;
        }

        @Override
        public void validate(Object mail, Errors errors) {
            if (((Mail) mail).name == null || "refused".equals(((Mail) mail).host)) errors.reject("invalid");
        }
    }

    static class MailConfiguration {
        @Bean
        @ConfigurationProperties("mail")
        Mail mail() {
            return new Mail("mail");
        }
    }

    @Test
    void a_refresh_replaces_the_collections_that_have_changed_and_modifies_none(Server server, Client client) throws Exception {
        client.put("config/all/mail.limits.blocked", "a,b");
        client.put("config/all/mail.limits.quotas.a", "1");
        try (var application = Applications.of(server, PREFIXES).sources(Shop.class, MailConfiguration.class).run()) {
            var changes = application.getBean(Shop.class).changes;
            var limits = application.getBean(Mail.class).getLimits();
            var blocked = limits.getBlocked();
            var quotas = limits.getQuotas();
            var loop = blocked.iterator();
            client.put("config/all/mail.limits.quotas.b", "2");
            changes.take();
            assertSame(blocked, limits.getBlocked());
            client.put("config/all/mail.limits.blocked", "c");
            changes.take();
            assertEquals(List.of(List.of("c"), Map.of("a", 1, "b", 2)), List.of(limits.getBlocked(), limits.getQuotas()));
            assertEquals(List.of("a", List.of("a", "b"), Map.of("a", 1)), List.of(loop.next(), blocked, quotas));
        }
    }

    @Test
    void a_list_comes_from_one_prefix(Server server, Client client) throws Exception {
        client.put("config/all/mail.limits.blocked[0]", "a");
        client.put("config/all/mail.limits.blocked[1]", "b");
        try (var application = Applications.of(server, PREFIXES).sources(Shop.class, MailConfiguration.class).run()) {
            var changes = application.getBean(Shop.class).changes;
            var limits = application.getBean(Mail.class).getLimits();
            client.put("config/shop/mail.limits.blocked[0]", "a");
            changes.take();
            assertEquals(List.of("a"), limits.getBlocked());
            client.delete("config/shop/mail.limits.blocked[0]");
            changes.take();
            assertEquals(List.of("a", "b"), limits.getBlocked());
        }
    }

    @Test
    void a_validated_bean_follows_a_chain_of_placeholders(Server server, Client client) throws Exception {
        var application = Applications.of(server, PREFIXES, "mail.host=${relay}", "relay=${shared.host:old}", "id=${random.uuid}");
        try (var running = application.sources(Shop.class, MailConfiguration.class).run()) {
            for (var host : List.of("new", "refused")) {
                client.put("config/all/shared.host", host);
                assertEquals(Set.of("shared.host", "relay", "mail.host"), running.getBean(Shop.class).changes.take());
                assertEquals("new", running.getBean(Mail.class).host);
            }
        }
    }

    @Test
    void a_disabled_starter_needs_no_server() {
        var settings = new String[] {PREFIXES, "keystead.endpoints=127.0.0.1:1", "keystead.registration.service=api", "keystead.deadline=1ms"};
        try (var application = Applications.of(settings).run("--keystead.enabled=false")) {
            assertFalse(application.containsBean("keysteadClient"));
        }
        var failure = assertThrows(RuntimeException.class, () -> Applications.of(settings).run("--keystead.enabled=ture"));
        assertTrue(failure.getMessage().contains("ture"), failure::getMessage);
    }

    @Test
    void an_application_does_not_start_without_its_properties(Server server) {
        server.kill();
        var failure = assertThrows(IllegalStateException.class, () -> Applications.start(server, PREFIXES, "keystead.deadline=100ms"));
        assertTrue(failure.getMessage().contains("config/all/"), failure::getMessage);
    }
}
