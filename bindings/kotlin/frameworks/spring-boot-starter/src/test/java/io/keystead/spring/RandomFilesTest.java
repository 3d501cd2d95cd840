package io.keystead.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.keystead.Server;
import io.keystead.junit.KeysteadExtension;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.concurrent.Semaphore;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.context.config.ConfigDataEnvironmentPostProcessor;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.event.EventListener;
import org.springframework.core.env.Environment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.StandardEnvironment;
import org.yaml.snakeyaml.Yaml;

/** Spring binds the same values from the store as from seeded random files, at the start and after each import of an edit. */
@ExtendWith(KeysteadExtension.class)
@Timeout(600)
class RandomFilesTest {
    private static final boolean IS_LONG = !System.getenv().getOrDefault("KEYSTEAD_TEST_LONG", "").isEmpty();
    private static final long SEED =
            Optional.ofNullable(System.getenv("KEYSTEAD_SEED")).map(Long::parseUnsignedLong).orElse(IS_LONG ? System.currentTimeMillis() : 1);
    private static final int EDITS = IS_LONG ? 200 : 12;
    private static final List<String> FILES = List.of("base.yml", "site.properties", "app.yaml");

    record User(String name, boolean admin, List<String> roles) {}

    record Settings(String title, List<User> users, Map<String, List<String>> groups) {}

    @ConfigurationProperties("app")
    static class Refreshed {
        final Semaphore refreshes = new Semaphore(0);
        volatile List<User> users;

        public void setUsers(List<User> users) {
            this.users = users;
        }

        @EventListener(PropertiesChangedEvent.class)
        void changed() {
            refreshes.release();
        }
    }

    @TempDir Path directory;
    private Random random;
    private int version;

    @ParameterizedTest
    @CsvSource({"true, ''", "true, prod", "true, 'eu,prod'", "false, ''"})
    void the_store_binds_like_the_files(boolean isWhole, String profiles, Server server) throws Exception {
        System.out.println("KEYSTEAD_SEED=" + Long.toUnsignedString(SEED));
        random = new Random(SEED + profiles.hashCode());
        for (var name : FILES) editAndImport(server, name, isWhole);

        var locations = "keystead.config." + (isWhole ? "files=" : "prefixes=") + String.join(",", FILES);
        try (var application = Applications.of(server, locations, "spring.profiles.active=" + profiles).sources(Refreshed.class).run()) {
            var bean = application.getBean(Refreshed.class);
            for (int edit = 0; edit <= EDITS; edit++) {
                if (edit > 0) {
                    editAndImport(server, pick(FILES), isWhole);
                    bean.refreshes.acquire();
                }
                var expected = bindFiles(profiles);
                assertEquals(expected, bind(application.getEnvironment()), "edit " + edit);
                assertEquals(expected.users(), bean.users, "edit " + edit);
            }
        }
    }

    private Settings bindFiles(String profiles) {
        var files = FILES.stream().map(name -> "file:" + directory.resolve(name)).collect(Collectors.joining(","));
        var environment = new StandardEnvironment();
        var settings = Map.<String, Object>of("spring.config.location", files, "spring.profiles.active", profiles);
        environment.getPropertySources().addFirst(new MapPropertySource("settings", settings));
        ConfigDataEnvironmentPostProcessor.applyTo(environment);
        return bind(environment);
    }

    private static Settings bind(Environment environment) {
        return Binder.get(environment).bind("app", Settings.class).get();
    }

    private void editAndImport(Server server, String name, boolean isWhole) throws Exception {
        // A prefix without --prune keeps a removed setting, and so does a bean if no file has it.
        var settings = settings(name, !isWhole || name.equals(FILES.get(0)));
        // The version makes each edit an event.
        var documents = new ArrayList<Object>(List.of(Map.of("app", settings, "version." + name, ++version)));
        if (isWhole) documents.addAll(some(() -> Map.of("app", settings(name, false), "spring.config.activate.on-profile", condition())));

        var text = name.endsWith(".properties")
                ? documents.stream().map(document -> asProperties("", document)).collect(Collectors.joining("#---\n"))
                : new Yaml().dumpAll(documents.iterator());
        var file = Files.writeString(directory.resolve(name), text);
        ProfileTest.run("--endpoints=" + server.getEndpoint(), "import", file.toString(), isWhole ? "--key=" + name : "--prefix=" + name + "/");
    }

    private Map<String, Object> settings(String name, boolean isComplete) {
        var settings = new LinkedHashMap<String, Object>();
        if (isComplete || random.nextBoolean()) settings.put("title", word());
        if (isComplete || random.nextBoolean()) settings.put("users", some(this::user));
        if (isComplete || random.nextBoolean()) settings.put("groups.shared", some(this::word));
        settings.put("groups.own" + FILES.indexOf(name), some(this::word));
        return settings;
    }

    private Map<String, Object> user() {
        var user = new LinkedHashMap<String, Object>(Map.of("name", word()));
        if (random.nextBoolean()) user.put("admin", true);
        if (random.nextBoolean()) user.put("roles", some(this::word));
        return user;
    }

    private Object condition() {
        return pick(List.of("", "default", "prod", "!prod", "eu & prod", "dev | eu", "dev,prod", List.of("dev", "eu")));
    }

    private String word() {
        return pick(List.of("guest", "operator", "1.10", "no", "a: b", "${missing:fallback}"));
    }

    private <T> T pick(List<T> choices) {
        return choices.get(random.nextInt(choices.size()));
    }

    private <T> List<T> some(Supplier<T> item) {
        return Stream.generate(item).limit(random.nextInt(4)).toList();
    }

    private static String asProperties(String name, Object value) {
        var lines = new StringBuilder();
        if (value instanceof Map<?, ?> entries) {
            entries.forEach((key, entry) -> lines.append(asProperties((name.isEmpty() ? "" : name + ".") + key, entry)));
        } else if (value instanceof List<?> items && !items.isEmpty()) {
            for (int index = 0; index < items.size(); index++) lines.append(asProperties(name + "[" + index + "]", items.get(index)));
        } else {
            lines.append(name).append('=').append(value instanceof List ? "" : value).append('\n');
        }
        return lines.toString();
    }
}
