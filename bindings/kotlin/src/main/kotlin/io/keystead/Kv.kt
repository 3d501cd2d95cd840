package io.keystead

import io.keystead.internal.Handle
import io.keystead.internal.Request
import io.keystead.internal.await
import io.keystead.internal.now

/** What must hold for a write to happen. */
public sealed interface Condition {
    /** The write always happens. */
    public data object None : Condition

    /** The key does not exist. */
    public data object Missing : Condition

    /** The key exists. */
    public data object Present : Condition

    /** The key was last written at this revision. */
    public data class ModRevision(@get:JvmName("getRevision") val revision: Revision) : Condition

    /** The key has this value. */
    public data class Value(val value: Bytes) : Condition {
        public constructor(value: String) : this(Bytes(value))
    }

    public companion object {
        /** [ModRevision], for Java. */
        @JvmStatic
        @JvmName("modRevision")
        public fun modRevision(revision: Revision): Condition = ModRevision(revision)
    }
}

internal fun Request.condition(condition: Condition) = apply {
    optional((condition as? Condition.ModRevision)?.revision?.number) { long(it) }
    optional((condition as? Condition.Value)?.value) { bytes(it) }
    flag(condition == Condition.Missing)
    flag(condition == Condition.Present)
}

/** What a result can be sorted by. */
public enum class SortBy { KEY, VERSION, CREATE_REVISION, MOD_REVISION, VALUE }

/** The options of a read. */
public class RangeOptions internal constructor(private val keys: Keys) {
    /** The most keys to return. 0 means all. */
    public var limit: Long = 0

    /** Reads the state at this revision. 0 is the newest. */
    @get:JvmName("getRevision")
    @set:JvmName("setRevision")
    public var revision: Revision = Revision(0)

    /** Sorts by this instead of the key. */
    public var sortBy: SortBy? = null

    /** Sorts in descending order. */
    public var descending: Boolean = false

    /** Lets one member respond with what it has, which may be old. */
    public var serializable: Boolean = false

    /** Leaves the values out. */
    public var keysOnly: Boolean = false

    /** Returns only the number of keys. */
    public var countOnly: Boolean = false

    /** Returns only keys that were last written at this revision or later. */
    @get:JvmName("getMinModRevision")
    @set:JvmName("setMinModRevision")
    public var minModRevision: Revision = Revision(0)

    /** Returns only keys that were last written at this revision or earlier. */
    @get:JvmName("getMaxModRevision")
    @set:JvmName("setMaxModRevision")
    public var maxModRevision: Revision = Revision(0)

    /** Returns only keys that were created at this revision or later. */
    @get:JvmName("getMinCreateRevision")
    @set:JvmName("setMinCreateRevision")
    public var minCreateRevision: Revision = Revision(0)

    /** Returns only keys that were created at this revision or earlier. */
    @get:JvmName("getMaxCreateRevision")
    @set:JvmName("setMaxCreateRevision")
    public var maxCreateRevision: Revision = Revision(0)

    internal fun write(request: Request) = request.keys(keys).long(limit).revision(revision)
        .optional(sortBy) { text(it.name.lowercase()) }.flag(descending)
        .flag(serializable).flag(keysOnly).flag(countOnly)
        .revision(minModRevision).revision(maxModRevision).revision(minCreateRevision).revision(maxCreateRevision)
}

/** A write of one key, alone or in a transaction. */
internal class Put(
    private val key: Bytes,
    private val value: Bytes?,
    private val lease: LeaseId?,
    private val prevKv: Boolean,
    private val keepLease: Boolean,
) {
    fun write(request: Request) =
        request.bytes(key).optional(value) { bytes(it) }.lease(lease).flag(prevKv).flag(keepLease)
}

/** Runs an update whose request is [new]. */
internal suspend fun update(new: Request, change: suspend (KeyValue?) -> Bytes?): Header =
    Handle(new.now { handle }, "update").use { update ->
        var current = Request("Update.read").long(update.get()).await { optional { KeyValue.read(this) } }
        while (true) {
            val write = Request("Update.write").long(update.get()).optional(change(current)) { bytes(it) }
            write.await { optional { Header.read(this) } }?.let { return it }
            current = Request("Update.current").long(update.get()).now { optional { KeyValue.read(this) } }
        }
        @Suppress("UNREACHABLE_CODE")
        error("the loop only returns")
    }
