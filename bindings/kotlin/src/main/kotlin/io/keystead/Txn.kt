package io.keystead

import io.keystead.internal.Request

@DslMarker
internal annotation class TxnDsl

/** A transaction under construction: conditions, and two lists of operations, of which one runs. */
@TxnDsl
public class Txn internal constructor() {
    private val compares = mutableListOf<Compare>()
    private val then = Operations()
    private val otherwise = Operations()

    /** Adds conditions. Without any, [then] runs. */
    public fun whenAll(vararg compares: Compare) {
        this.compares += compares
    }

    /** Adds the operations that run if all conditions hold. */
    public fun then(build: Operations.() -> Unit): Unit = then.build()

    /** Adds the operations that run if a condition does not hold. */
    public fun otherwise(build: Operations.() -> Unit): Unit = otherwise.build()

    /** A key to compare. */
    public fun key(key: Bytes): ComparedKeys = ComparedKeys(Keys.one(key))

    /** A key to compare. */
    public fun key(key: String): ComparedKeys = ComparedKeys(Keys.one(key))

    /** Keys that must all satisfy a comparison. */
    public fun each(keys: Keys): ComparedKeys = ComparedKeys(keys)

    internal fun write(request: Request): Request = request
        .list(compares) { it.write(this) }
        .list(then.written) { it(this) }
        .list(otherwise.written) { it(this) }
}

/** The operations of one branch. A transaction must not write the same key twice. */
@TxnDsl
public class Operations internal constructor() {
    internal val written = mutableListOf<Request.() -> Unit>()

    /** Reads keys. The response is a [RangeResult]. */
    public fun get(keys: Keys, options: RangeOptions.() -> Unit = {}) {
        val range = RangeOptions(keys).apply(options)
        written += { range.write(text("get")) }
    }

    /** Reads a key. The response is a [RangeResult]. */
    public fun get(key: String): Unit = get(Keys.one(key))

    /** Writes a key. The arguments are those of [Client.put], the response is a [PutResult]. */
    public fun put(
        key: Bytes,
        value: Bytes?,
        lease: LeaseId? = null,
        prevKv: Boolean = false,
        keepLease: Boolean = false,
    ) {
        written += { Put(key, value, lease, prevKv, keepLease).write(text("put")) }
    }

    /** Writes a key. The response is a [PutResult]. */
    public fun put(key: String, value: String, lease: LeaseId? = null, prevKv: Boolean = false): Unit =
        put(Bytes(key), Bytes(value), lease, prevKv)

    /** Deletes keys. The response is a [DeleteResult]. */
    public fun delete(keys: Keys, prevKv: Boolean = false) {
        written += { text("delete").keys(keys).flag(prevKv) }
    }

    /** Deletes a key. The response is a [DeleteResult]. */
    public fun delete(key: String, prevKv: Boolean = false): Unit = delete(Keys.one(key), prevKv)

    /** Runs a transaction inside this one. The response is a [TxnResult]. */
    public fun txn(build: Txn.() -> Unit) {
        val txn = Txn().apply(build)
        written += { txn.write(text("txn")) }
    }
}

/** A condition of a transaction. The server evaluates it. */
public class Compare internal constructor(internal val write: Request.() -> Unit)

/** The keys that a condition is about. */
public class ComparedKeys internal constructor(private val keys: Keys) {
    /** How often the key was written since its creation. 0 if it does not exist. */
    public val version: Compared<Long> get() = Compared(keys, "version") { long(it) }

    /** The revision that created the key. */
    public val createRevision: Compared<Revision> get() = Compared(keys, "create_revision") { revision(it) }

    /** The revision that wrote the key last. */
    public val modRevision: Compared<Revision> get() = Compared(keys, "mod_revision") { revision(it) }

    /** The lease that the key is attached to. */
    public val lease: Compared<LeaseId> get() = Compared(keys, "lease") { long(it.id) }

    /** The key's value. */
    public val value: Compared<Bytes> get() = Compared(keys, "value") { bytes(it) }

    /** The key does not exist. */
    public fun missing(): Compare = version eq 0

    /** The key exists. */
    public fun exists(): Compare = version greater 0
}

/** A field of the compared keys. */
public class Compared<T> internal constructor(
    private val keys: Keys,
    private val field: String,
    private val operand: Request.(T) -> Unit,
) {
    /** The field equals [other]. */
    public infix fun eq(other: T): Compare = compare("==", other)

    /** The field differs from [other]. */
    public infix fun ne(other: T): Compare = compare("!=", other)

    /** The field is greater than [other]. */
    public infix fun greater(other: T): Compare = compare(">", other)

    /** The field is less than [other]. */
    public infix fun less(other: T): Compare = compare("<", other)

    private fun compare(relation: String, other: T) = Compare { keys(keys).text(relation).text(field).operand(other) }
}

/** The value equals a text. */
public infix fun Compared<Bytes>.eq(other: String): Compare = eq(Bytes(other))

/** The value differs from a text. */
public infix fun Compared<Bytes>.ne(other: String): Compare = ne(Bytes(other))
