package io.keystead.spring;

import io.keystead.Change;
import io.keystead.KeyValue;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.TreeSet;
import org.springframework.core.env.EnumerablePropertySource;

/** The keys below some prefixes, as properties: {@code PREFIX/shop/price} and {@code PREFIX/shop.price} are both {@code shop.price}. */
final class StoredProperties extends EnumerablePropertySource<Object> {
    /** The keys and values below each prefix, in the order in which the prefixes override each other. */
    private final Map<String, SortedMap<String, String>> stored = new LinkedHashMap<>();

    private volatile Map<String, String> properties = Map.of();

    StoredProperties(List<String> prefixes) {
        super("keystead");
        // Without the slash, `config/shop` would also have the keys of `config/shopping`.
        prefixes.forEach(prefix -> stored.put(prefix.endsWith("/") ? prefix : prefix + "/", new TreeMap<>()));
    }

    Set<String> prefixes() {
        return stored.keySet();
    }

    /** Sets all keys of a prefix. Returns the names of the properties that have changed. */
    synchronized Set<String> replace(String prefix, List<KeyValue> kvs) {
        stored.get(prefix).clear();
        kvs.forEach(kv -> put(prefix, kv));
        return publish();
    }

    /** Changes keys of a prefix. Returns the names of the properties that have changed. */
    synchronized Set<String> apply(String prefix, List<Change> changes) {
        for (var change : changes) {
            if (change.getDeleted()) {
                stored.get(prefix).remove(change.getKey().toString());
            } else {
                put(prefix, change.getKv());
            }
        }
        return publish();
    }

    private Set<String> publish() {
        var before = properties;
        properties = merged();
        var changed = new TreeSet<>(before.keySet());
        changed.addAll(properties.keySet());
        changed.removeIf(name -> Objects.equals(before.get(name), properties.get(name)));
        return changed;
    }

    private void put(String prefix, KeyValue kv) {
        // A value that came from a file may begin with a byte order mark.
        stored.get(prefix).put(kv.getKey().toString(), kv.getValue().toString().replaceFirst("^\uFEFF", ""));
    }

    private Map<String, String> merged() {
        var merged = new HashMap<String, String>();
        stored.forEach((prefix, keys) -> keys.forEach((key, value) -> merged.put(key.substring(prefix.length()).replace('/', '.'), value)));
        merged.remove("");
        return merged;
    }

    @Override
    public String[] getPropertyNames() {
        return properties.keySet().toArray(String[]::new);
    }

    @Override
    public String getProperty(String name) {
        return properties.get(name);
    }
}
