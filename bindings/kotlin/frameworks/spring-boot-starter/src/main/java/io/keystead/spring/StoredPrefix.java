package io.keystead.spring;

import io.keystead.Change;
import io.keystead.KeyValue;
import io.keystead.Keys;
import java.util.HashMap;
import java.util.List;
import java.util.SortedMap;
import java.util.TreeMap;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.core.env.MapPropertySource;

/** The keys below a prefix, as properties: {@code PREFIX/shop/price} and {@code PREFIX/shop.price} are both {@code shop.price}. */
final class StoredPrefix implements StoredLocation {
    private final String prefix;
    private final SortedMap<String, String> values = new TreeMap<>();
    private volatile List<EnumerablePropertySource<?>> documents = List.of();

    StoredPrefix(String prefix) {
        // Without the slash, `config/shop` would also have the keys of `config/shopping`.
        this.prefix = prefix.endsWith("/") ? prefix : prefix + "/";
    }

    @Override
    public String name() {
        return prefix;
    }

    @Override
    public Keys keys() {
        return Keys.prefix(prefix);
    }

    @Override
    public List<EnumerablePropertySource<?>> documents() {
        return documents;
    }

    @Override
    public void replace(List<KeyValue> kvs) {
        values.clear();
        kvs.forEach(this::put);
        publish();
    }

    @Override
    public void apply(List<Change> changes) {
        for (var change : changes) {
            if (change.getDeleted()) {
                values.remove(change.getKey().toString());
            } else {
                put(change.getKv());
            }
        }
        publish();
    }

    private void put(KeyValue kv) {
        // A value that came from a file may begin with a byte order mark.
        values.put(kv.getKey().toString(), kv.getValue().toString().replaceFirst("^\uFEFF", ""));
    }

    private void publish() {
        var properties = new HashMap<String, Object>();
        values.forEach((key, value) -> properties.put(key.substring(prefix.length()).replace('/', '.'), value));
        properties.remove("");
        documents = List.of(new MapPropertySource(prefix, properties));
    }
}
