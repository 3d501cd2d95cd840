package io.keystead.spring;

import io.keystead.Change;
import io.keystead.KeyValue;
import io.keystead.Keys;
import java.util.List;
import org.springframework.core.env.EnumerablePropertySource;

/** A place in the store that provides properties: a prefix, or a key with a whole file. */
interface StoredLocation {
    /** The prefix or the key. */
    String name();

    Keys keys();

    /** The current properties. A later document overrides an earlier one. Any thread may call this. */
    List<EnumerablePropertySource<?>> documents();

    /** Sets all keys. */
    void replace(List<KeyValue> kvs);

    /** Applies the changes of one revision. */
    void apply(List<Change> changes);

    /** The keys are unusable, so {@link #replace} or {@link #apply} has left the documents as they were. */
    final class InvalidException extends IllegalStateException {
        private static final long serialVersionUID = 1;

        InvalidException(String name, String cause) {
            super("Cannot load the properties in \"" + name + "\": " + cause);
        }
    }
}
