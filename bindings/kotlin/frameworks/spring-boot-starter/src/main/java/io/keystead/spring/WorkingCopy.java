package io.keystead.spring;

import java.lang.invoke.VarHandle;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.SortedMap;
import java.util.SortedSet;
import java.util.function.Predicate;
import org.springframework.beans.BeanUtils;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.core.CollectionFactory;
import org.springframework.objenesis.SpringObjenesis;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/**
 * A copy of a live bean, to bind and validate in its place. Spring's binder empties and refills the collections that it finds, and validates
 * a bean only after it has changed it. With a copy, other threads see each field with its old value or its new one.
 */
final class WorkingCopy {
    private static final SpringObjenesis OBJENESIS = new SpringObjenesis();

    private final Object live;
    private final Object copy;
    private final List<CopiedField> fields = new ArrayList<>();

    /** The steps that undo {@link #publish}. */
    private final List<Runnable> reversal = new ArrayList<>();

    /**
     * @param value what the copy began with
     * @param contents its elements or entries at that time, or null if it is no collection or map
     * @param nested the copy that {@code value} is, or null if it is no nested bean
     */
    private record CopiedField(Field field, Object value, Object contents, WorkingCopy nested) {}

    /** Copies the collections of {@code live}, and the nested beans whose names satisfy {@code hasProperties}. It shares all other values. */
    WorkingCopy(Object live, ConfigurationPropertyName name, Predicate<ConfigurationPropertyName> hasProperties) {
        var type = ClassUtils.getUserClass(live);
        this.live = live;
        this.copy = OBJENESIS.newInstance(type);
        ReflectionUtils.doWithFields(type, field -> {
            ReflectionUtils.makeAccessible(field);
            var value = field.get(live);
            var fieldName = name.append(ConfigurationPropertyName.adapt(field.getName(), '.'));
            var nested = isBean(value) && hasProperties.test(fieldName) ? new WorkingCopy(value, fieldName, hasProperties) : null;
            var copied = nested != null ? nested.copy : copyOfContainer(value, field.getType());
            field.set(copy, copied);
            fields.add(new CopiedField(field, copied, contents(copied), nested));
        }, field -> !Modifier.isStatic(field.getModifiers()));
    }

    Object get() {
        return copy;
    }

    /** Assigns the fields that have changed in the copy to the live bean. */
    void publish() {
        // For fields that are not volatile: a new value must be complete before it can be reached.
        VarHandle.releaseFence();
        // For getters that are synchronized.
        synchronized (live) {
            for (var before : fields) {
                var value = ReflectionUtils.getField(before.field(), copy);
                if (before.nested() != null && value == before.value()) {
                    before.nested().publish();
                    reversal.add(before.nested()::revert);
                } else if (hasChanged(before, value)) {
                    var old = ReflectionUtils.getField(before.field(), live);
                    ReflectionUtils.setField(before.field(), live, value);
                    reversal.add(() -> ReflectionUtils.setField(before.field(), live, old));
                }
            }
        }
    }

    /** Gives the fields that {@link #publish} has assigned their old values. */
    void revert() {
        synchronized (live) {
            reversal.forEach(Runnable::run);
        }
    }

    private static boolean hasChanged(CopiedField before, Object value) {
        if (before.contents() != null) return !before.contents().equals(contents(value));
        return before.field().getType().isPrimitive() ? !before.value().equals(value) : before.value() != value;
    }

    /** Whether the binder would change {@code value} through its setters, and reflection can copy it. */
    private static boolean isBean(Object value) {
        if (value == null || value instanceof Collection || value instanceof Map || value instanceof Enum) return false;
        var type = value.getClass();
        return !type.isRecord() && !type.isArray() && type.getModule().isOpen(type.getPackageName(), WorkingCopy.class.getModule());
    }

    private static Object contents(Object value) {
        if (value instanceof Collection<?> elements) return new ArrayList<>(elements);
        return value instanceof Map<?, ?> entries ? new HashMap<>(entries) : null;
    }

    /** A copy of a collection or a map that fits a field of {@code fieldType}. Any other value is returned as it is. */
    @SuppressWarnings("unchecked")
    private static Object copyOfContainer(Object value, Class<?> fieldType) {
        if (!(value instanceof Collection || value instanceof Map)) return value;
        var empty = emptyLike(value);
        if (!fieldType.isInstance(empty)) return value;
        if (value instanceof Map<?, ?> entries) {
            ((Map<Object, Object>) empty).putAll(entries);
        } else {
            ((Collection<Object>) empty).addAll((Collection<?>) value);
        }
        return empty;
    }

    /** Keeps the class if it can, because it may be one for concurrent use. Spring's factory keeps a comparator. */
    private static Object emptyLike(Object value) {
        var type = value.getClass();
        boolean isSorted = value instanceof SortedSet || value instanceof SortedMap;
        if (!isSorted && Modifier.isPublic(type.getModifiers()) && ClassUtils.hasConstructor(type)) return BeanUtils.instantiateClass(type);
        return value instanceof Map ? CollectionFactory.createApproximateMap(value, 0) : CollectionFactory.createApproximateCollection(value, 0);
    }
}
