package io.keystead.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.keystead.Server;
import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.boot.context.properties.ConfigurationProperties;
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

    @Test
    void an_application_does_not_start_without_its_properties(Server server) {
        server.kill();
        var failure = assertThrows(IllegalStateException.class, () -> Applications.start(server, PREFIXES, "keystead.deadline=100ms"));
        assertTrue(failure.getMessage().contains("config/all/"), failure::getMessage);
    }
}
