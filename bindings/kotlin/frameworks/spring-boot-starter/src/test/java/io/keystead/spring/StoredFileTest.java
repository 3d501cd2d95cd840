package io.keystead.spring;

import static java.util.stream.Collectors.joining;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.AppenderBase;
import io.keystead.Server;
import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import io.keystead.spring.PropertiesTest.Shop;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.slf4j.LoggerFactory;
import org.springframework.boot.context.event.ApplicationEnvironmentPreparedEvent;
import org.springframework.context.ApplicationListener;

/** Properties from keys that hold whole files. */
@ExtendWith(KeysteadExtension.class)
@Timeout(120)
class StoredFileTest {
    private static final String FILES = "keystead.config.files=";

    @Test
    void stored_files_rank_between_the_prefixes_and_the_local_files(Server server, Client client) {
        client.put("first.yml", "{a: first, b: first, c: first}");
        client.put("second.properties", "b=second\nc=second\n#---\nspring.config.activate.on-cloud-platform=heroku\nb=heroku");
        client.put("keys/c", "prefix");
        try (var application = Applications.start(server, FILES + "first.yml, second.properties", "keystead.config.prefixes=keys", "a=local")) {
            assertEquals(List.of("first", "second", "prefix"), Stream.of("a", "b", "c").map(application.getEnvironment()::getProperty).toList());
        }
    }

    @Test
    void a_broken_or_deleted_file_is_logged_and_keeps_the_last_values(Server server, Client client) throws Exception {
        var edits = Map.of(
                "password: secret: x", "line 2",
                "spring.profiles: prod", "on-profile",
                "spring.config.activate.on-profile: a & b | c", "Malformed",
                "a: &a {b: *a}", "shop.yml");
        client.put("shop.yml", "shop.most-items: 2");
        try (var application = Applications.of(server, FILES + "shop.yml").sources(Shop.class).run(); var log = new Log(Level.ERROR)) {
            for (var edit : edits.entrySet()) {
                client.put("shop.yml", "shop.most-items: 3\n" + edit.getKey());
                var error = log.messages.take();
                assertTrue(error.contains(edit.getValue()) && !error.contains("secret"), error);
            }
            client.delete("shop.yml");
            assertTrue(log.messages.take().contains("does not exist"));
            assertEquals("2", application.getEnvironment().getProperty("shop.most-items"));

            client.put("shop.yml", "shop.most-items: 2\nrepaired: true");
            assertEquals(Set.of("repaired"), application.getBean(Shop.class).changes.take());
        }
    }

    @Test
    void a_setting_that_spring_boot_has_read_already_causes_a_warning(Server server, Client client) throws Exception {
        client.put("shop.yml", """
                logging: {level.shop: debug, file.name: shop.log}
                spring.profiles: {group.prod: [db, mail], include: extra}
                spring.main.lazyInitialization: true
                spring.config.import: other.yml
                spring.application.name: shop
                logging-service.url: unrelated
                ---
                spring.config.activate.on-profile: inactive
                logging.config: unused.xml
                """);
        // Spring Boot resets the logging system before it runs the initializers.
        var log = new CompletableFuture<Log>();
        ApplicationListener<?> listen = event -> {
            if (event instanceof ApplicationEnvironmentPreparedEvent) log.complete(new Log(Level.WARN));
        };
        var builder = Applications.of(server, FILES + "shop.yml", "keystead.config.prefixes=keys").sources(Shop.class).listeners(listen);
        try (var application = builder.run(); var warnings = log.get()) {
            client.put("keys/logging/level/root", "debug");
            application.getBean(Shop.class).changes.take();
            assertEquals(
                    "logging.level.shop logging.file.name spring.profiles.group.prod spring.profiles.include "
                            + "spring.main.lazyInitialization spring.config.import logging.level.root",
                    warnings.messages.stream().map(message -> message.split(" has no effect")[0]).collect(joining(" ")));
        }
    }

    @Test
    void an_application_does_not_start_without_a_valid_file(Server server, Client client) {
        client.put("broken.yml", "a: b: c");
        Map.of("broken.yml", "line 1", "missing.yml", "does not exist", "shop.toml", ".properties").forEach((key, cause) -> {
            var message = assertThrows(IllegalStateException.class, () -> Applications.start(server, FILES + key)).getMessage();
            assertTrue(message.contains(key) && message.contains(cause), message);
        });
    }

    private static final class Log extends AppenderBase<ILoggingEvent> implements AutoCloseable {
        final BlockingQueue<String> messages = new LinkedBlockingQueue<>();
        private final Logger logger = (Logger) LoggerFactory.getLogger("io.keystead.spring");

        Log(Level level) {
            start();
            logger.setLevel(level);
            logger.addAppender(this);
        }

        @Override
        protected void append(ILoggingEvent event) {
            messages.add(event.getFormattedMessage());
        }

        @Override
        public void close() {
            logger.detachAppender(this);
            logger.setLevel(null);
        }
    }
}
