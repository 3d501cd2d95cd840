package io.keystead.spring;

import java.util.HashSet;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Collectors;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.context.properties.source.IterableConfigurationPropertySource;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.util.PropertyPlaceholderHelper;

/** Finds the properties that refer to changed ones. Comparing resolved values would not do: <code>${random.uuid}</code> always differs. */
final class Placeholders {
    private static final PropertyPlaceholderHelper PARSER = new PropertyPlaceholderHelper("${", "}", ":", '\\', true);

    private Placeholders() {}

    /** The names in {@code changed}, and those of the properties whose placeholders lead to one of them. */
    static Set<String> withDependents(ConfigurableEnvironment environment, Set<String> changed) {
        var targets = changed.stream().map(name -> ConfigurationPropertyName.adapt(name, '.')).collect(Collectors.toSet());
        var all = new TreeSet<>(changed);
        var seen = new HashSet<ConfigurationPropertyName>();
        for (var source : ConfigurationPropertySources.get(environment)) {
            if (!(source instanceof IterableConfigurationPropertySource names)) continue;
            for (var name : names) {
                // The first source that has a property overrides the others.
                var property = seen.add(name) ? source.getConfigurationProperty(name) : null;
                if (property == null || !(property.getValue() instanceof CharSequence text)) continue;
                if (references(environment, text.toString()).stream().anyMatch(targets::contains)) all.add(name.toString());
            }
        }
        return all;
    }

    private static Set<ConfigurationPropertyName> references(ConfigurableEnvironment environment, String text) {
        var found = new HashSet<ConfigurationPropertyName>();
        try {
            PARSER.replacePlaceholders(text, name -> {
                found.add(ConfigurationPropertyName.adapt(name, '.'));
                var values = environment.getPropertySources().stream().map(source -> source.getProperty(name));
                return values.filter(Objects::nonNull).findFirst().map(String::valueOf).orElse(null);
            });
        } catch (IllegalArgumentException circular) {
            // Binding a bean to this property reports the cycle.
        }
        return found;
    }
}
