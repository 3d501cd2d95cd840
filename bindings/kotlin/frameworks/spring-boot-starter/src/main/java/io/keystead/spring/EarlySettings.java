package io.keystead.spring;

import java.lang.System.Logger.Level;
import java.util.Arrays;
import java.util.List;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.core.env.Environment;

/** The settings that Spring Boot evaluates before the store is read, and that therefore have no effect in it. */
final class EarlySettings {
    private static final System.Logger LOG = System.getLogger("io.keystead.spring");

    private static final List<ConfigurationPropertyName> EARLY = Stream.of(
                    "logging",
                    "spring.config.additional-location",
                    "spring.config.import",
                    "spring.config.location",
                    "spring.config.name",
                    "spring.main",
                    "spring.profiles")
            .map(ConfigurationPropertyName::of)
            .toList();
    private static final ConfigurationPropertyName LEVELS = ConfigurationPropertyName.of("logging.level");

    private EarlySettings() {}

    /** Logs those of the location's properties that are {@code selected} and have no effect. */
    static void warn(StoredLocation location, Predicate<String> selected, Environment environment) {
        boolean appliesLevels = SpringCloud.refreshes(environment);
        location.documents().stream()
                .flatMap(document -> Arrays.stream(document.getPropertyNames()))
                .filter(selected.and(name -> isEarly(ConfigurationPropertyName.adapt(name, '.'), appliesLevels)))
                .map(name -> name.replaceFirst("\\[\\d+]$", ""))
                .distinct()
                .forEach(name -> LOG.log(Level.WARNING, name + " has no effect in \"" + location.name() + "\"; set it in the application"));
    }

    private static boolean isEarly(ConfigurationPropertyName name, boolean appliesLevels) {
        if (appliesLevels && LEVELS.isAncestorOf(name)) return false;
        return EARLY.stream().anyMatch(early -> early.equals(name) || early.isAncestorOf(name));
    }
}
