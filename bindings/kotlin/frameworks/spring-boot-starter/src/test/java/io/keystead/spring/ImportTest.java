package io.keystead.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.keystead.Keys;
import io.keystead.KeyValue;
import io.keystead.Server;
import io.keystead.blocking.Client;
import io.keystead.junit.KeysteadExtension;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.env.PropertiesPropertySourceLoader;
import org.springframework.boot.env.PropertySourceLoader;
import org.springframework.boot.env.YamlPropertySourceLoader;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.core.io.FileSystemResource;

/** A file that {@code keystead import} has stored gives the properties that Spring Boot reads from it. */
@ExtendWith(KeysteadExtension.class)
@Timeout(120)
class ImportTest {
    private static final String YAML = """
            defaults: &defaults {size: 5, fair: true}
            shop:
              pool: {<<: *defaults, size: 10}
              url: jdbc:postgresql://${DB_HOST:localhost}/shop
              hosts: [a, {name: b, ports: [80, 443]}, [c]]
              no-items: []
              unset:
              pages: {404: missing, "[a.b]": bracketed, c.d: dotted}
              greeting: |
                grüße
                twice
            """;
    private static final String PROPERTIES = """
            # A comment
            shop.hosts[0] = a
            shop.pages[a.b]: gr\\u00fcn, \\
                ${color}
            shop.size=1
            shop.size=007
            shop.unset=
            """;

    @Test
    void imported_files_have_the_same_properties(Server server, Client client, @TempDir Path directory) throws Exception {
        compare(server, client, Files.writeString(directory.resolve("application.yml"), YAML), new YamlPropertySourceLoader());
        compare(server, client, Files.writeString(directory.resolve("application.properties"), PROPERTIES), new PropertiesPropertySourceLoader());
    }

    private static void compare(Server server, Client client, Path file, PropertySourceLoader loader) throws Exception {
        var prefix = file.getFileName() + "/";
        ProfileTest.run("--endpoints=" + server.getEndpoint(), "import", file.toString(), "--prefix", prefix);
        var kvs = new ArrayList<KeyValue>();
        client.scan(Keys.prefix(prefix), kvs::add);
        var stored = new StoredPrefix(prefix);
        stored.replace(kvs);

        var loaded = loader.load("file", new FileSystemResource(file)).get(0);
        assertEquals(texts((EnumerablePropertySource<?>) loaded), texts(stored.documents().get(0)));
    }

    /** By the names that Spring binds, among which {@code pages[404]} equals {@code pages.404}. */
    private static Map<ConfigurationPropertyName, String> texts(EnumerablePropertySource<?> source) {
        var texts = new HashMap<ConfigurationPropertyName, String>();
        for (var name : source.getPropertyNames()) texts.put(ConfigurationPropertyName.adapt(name, '.'), String.valueOf(source.getProperty(name)));
        return texts;
    }
}
