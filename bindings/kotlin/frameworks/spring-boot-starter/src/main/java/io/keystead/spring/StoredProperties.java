package io.keystead.spring;

import io.keystead.CacheEvent;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.MutablePropertySources;
import org.springframework.core.env.StandardEnvironment;

/**
 * The store's property sources in an environment. Each prefix and each document of a file has its own, because Spring takes a list from
 * the first source that has it. In a merged source, the items of different lists would mix.
 */
final class StoredProperties {
    /** An empty source that ranks just below those of the store. */
    private static final MapPropertySource ANCHOR = new MapPropertySource("keystead", Map.of());

    private final List<StoredLocation> locations;
    private final MutablePropertySources sources;

    /** Adds loaded locations to {@code sources}. A later location overrides an earlier one. */
    StoredProperties(List<StoredLocation> locations, MutablePropertySources sources) {
        this.locations = locations;
        this.sources = sources;
        // The command line, system properties and variables override the store, and the store overrides the files.
        if (sources.contains(StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME)) {
            sources.addAfter(StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME, ANCHOR);
        } else {
            sources.addFirst(ANCHOR);
        }
        removeInherited(sources);
        addMissingSources();
    }

    /** A child context inherits the sources of its parent, which follow the parent's locations. */
    static void removeInherited(MutablePropertySources sources) {
        sources.stream().filter(Document.class::isInstance).forEach(inherited -> sources.remove(inherited.getName()));
    }

    List<StoredLocation> locations() {
        return locations;
    }

    /** Applies an event of a location's cache. Returns the names of the properties that have changed. */
    synchronized Set<String> update(StoredLocation location, CacheEvent event) {
        var before = effectiveValues();
        if (event instanceof CacheEvent.State state) {
            location.replace(state.getView().getKvs());
        } else {
            location.apply(((CacheEvent.Changes) event).getChanges());
        }
        addMissingSources();

        var after = effectiveValues();
        var changed = new TreeSet<>(before.keySet());
        changed.addAll(after.keySet());
        changed.removeIf(name -> Objects.deepEquals(before.get(name), after.get(name)));
        return changed;
    }

    /** Sources are never moved or removed, because other threads read them. */
    private void addMissingSources() {
        var below = ANCHOR.getName();
        for (var location : locations) {
            for (int index = 0; ; index++) {
                var source = new Document(location, index);
                if (!sources.contains(source.getName())) {
                    if (index >= location.documents().size()) break;
                    sources.addBefore(below, source);
                }
                below = source.getName();
            }
        }
    }

    /**
     * The value of each property. For the names of a list it includes the source, because {@code [a]} that comes to override
     * {@code [a, b]} changes the list, although each name keeps its value.
     */
    private Map<String, Object> effectiveValues() {
        var values = new HashMap<String, Object>();
        var lists = new HashSet<String>();
        for (var location : locations) {
            for (var document : location.documents()) {
                for (var name : document.getPropertyNames()) {
                    int bracket = name.indexOf('[');
                    if (bracket >= 0) lists.add(name.substring(0, bracket));
                    var value = document.getProperty(name);
                    values.put(name, bracket >= 0 || lists.contains(name) ? Arrays.asList(document.getName(), value) : value);
                }
            }
        }
        return values;
    }

    /** A live view of one document of a location. It is empty while the location has fewer documents. */
    private static final class Document extends EnumerablePropertySource<StoredLocation> {
        private final int index;

        Document(StoredLocation location, int index) {
            super("keystead:" + location.name() + "#" + index, location);
            this.index = index;
        }

        @Override
        public String[] getPropertyNames() {
            return current().getPropertyNames();
        }

        @Override
        public Object getProperty(String name) {
            return current().getProperty(name);
        }

        private EnumerablePropertySource<?> current() {
            var documents = getSource().documents();
            return index < documents.size() ? documents.get(index) : ANCHOR;
        }
    }
}
