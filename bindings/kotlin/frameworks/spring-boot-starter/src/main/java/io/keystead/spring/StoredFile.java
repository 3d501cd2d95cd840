package io.keystead.spring;

import io.keystead.Bytes;
import io.keystead.Change;
import io.keystead.KeyValue;
import io.keystead.Keys;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import org.springframework.boot.cloud.CloudPlatform;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.PropertySourcesPlaceholdersResolver;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.env.PropertySourceLoader;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.core.env.Environment;
import org.springframework.core.env.PropertySource;
import org.springframework.core.io.ByteArrayResource;
import org.springframework.core.io.Resource;
import org.springframework.core.io.support.SpringFactoriesLoader;
import org.springframework.util.StringUtils;
import org.yaml.snakeyaml.error.MarkedYAMLException;

/** A key whose value is a configuration file. Spring's loader for its extension parses it, and only the active documents count. */
final class StoredFile implements StoredLocation {
    private static final String ON_PROFILE = "spring.config.activate.on-profile";
    private static final String ON_PLATFORM = "spring.config.activate.on-cloud-platform";

    private final String key;
    private final Environment environment;
    private final PropertySourceLoader loader;
    private Bytes loaded;
    private volatile List<EnumerablePropertySource<?>> documents = List.of();

    StoredFile(String key, Environment environment, ClassLoader classes) {
        this.key = key;
        this.environment = environment;
        this.loader = loaderFor(key, classes);
    }

    private static PropertySourceLoader loaderFor(String key, ClassLoader classes) {
        var known = new ArrayList<String>();
        for (var loader : SpringFactoriesLoader.loadFactories(PropertySourceLoader.class, classes)) {
            for (var extension : loader.getFileExtensions()) {
                if (StringUtils.endsWithIgnoreCase(key, "." + extension)) return loader;
                known.add("." + extension);
            }
        }
        throw new InvalidException(key, "the key must end in one of " + known);
    }

    @Override
    public String name() {
        return key;
    }

    @Override
    public Keys keys() {
        return Keys.one(key);
    }

    @Override
    public List<EnumerablePropertySource<?>> documents() {
        return documents;
    }

    @Override
    public void replace(List<KeyValue> kvs) {
        if (kvs.isEmpty()) throw new InvalidException(key, "the key does not exist");
        var value = kvs.get(0).getValue();
        if (value.equals(loaded)) return;
        try {
            documents = load(value);
            loaded = value;
        } catch (IOException | RuntimeException failure) {
            throw new InvalidException(key, describe(failure));
        } catch (StackOverflowError cycle) {
            throw new InvalidException(key, "an alias refers to itself");
        }
    }

    @Override
    public void apply(List<Change> changes) {
        changes.forEach(change -> replace(change.getDeleted() ? List.of() : List.of(change.getKv())));
    }

    private List<EnumerablePropertySource<?>> load(Bytes value) throws IOException {
        var active = new ArrayList<EnumerablePropertySource<?>>();
        for (var document : loader.load(key, resource(value))) {
            // Spring Boot refuses this former syntax too. Ignoring it would apply the document in every profile.
            if (has(document, "spring.profiles")) throw new IllegalArgumentException("replace spring.profiles with " + ON_PROFILE);
            if (isActive(document)) active.add((EnumerablePropertySource<?>) document);
        }
        return active;
    }

    private Resource resource(Bytes value) {
        return new ByteArrayResource(value.toByteArray(), key) {
            /** The loader of properties recognises XML by it. */
            @Override
            public String getFilename() {
                return key;
            }
        };
    }

    private boolean isActive(PropertySource<?> document) {
        var binder = new Binder(ConfigurationPropertySources.from(document), new PropertySourcesPlaceholdersResolver(environment));
        var profiles = binder.bind(ON_PROFILE, String[].class).orElse(new String[0]);
        var platform = Objects.requireNonNullElse(CloudPlatform.getActive(environment), CloudPlatform.NONE);
        return (profiles.length == 0 || environment.matchesProfiles(profiles))
                && binder.bind(ON_PLATFORM, CloudPlatform.class).orElse(platform) == platform;
    }

    private static boolean has(PropertySource<?> document, String name) {
        return document.containsProperty(name) || document.containsProperty(name + "[0]");
    }

    /** SnakeYAML's full message quotes the line, which may contain a password. */
    private static String describe(Exception failure) {
        return failure instanceof MarkedYAMLException yaml && yaml.getProblemMark() != null
                ? "line " + (yaml.getProblemMark().getLine() + 1) + ": " + yaml.getProblem()
                : failure.getMessage();
    }
}
