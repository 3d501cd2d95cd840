package io.keystead.async

import io.keystead.Bytes
import io.keystead.Compare
import io.keystead.Compared
import io.keystead.Condition
import io.keystead.DeleteResult
import io.keystead.Keys
import io.keystead.LeaseId
import io.keystead.Operations
import io.keystead.PutResult
import io.keystead.RangeOptions
import io.keystead.internal.Request
import java.util.function.Consumer

/** An operation of a [Txn]. Operations are equal if they send the same request. */
public sealed class Op {
    internal abstract fun addTo(operations: Operations)

    override fun equals(other: Any?): Boolean = other is Op && packed() == other.packed()

    override fun hashCode(): Int = packed().hashCode()

    private fun packed() = Request("").list(Operations().also(::addTo).written) { it(this) }.called()
}

/** A read of keys in a transaction. The response is a [io.keystead.RangeResult]. */
public class Get @JvmOverloads constructor(private val keys: Keys, private val options: Consumer<RangeOptions> = Consumer {}) : Op() {
    /** A read of one key. */
    public constructor(key: String) : this(Keys.one(key))

    override fun addTo(operations: Operations): Unit = operations.get(keys, options::accept)
}

/** A write of one key, alone or in a transaction. A null value keeps the value. The response is a [PutResult]. */
public class Put(private val key: Bytes, private val value: Bytes?) : Op() {
    private var lease: LeaseId? = null
    private var prevKv = false
    private var keepLease = false

    /** A write of one key. */
    public constructor(key: String, value: String) : this(Bytes(key), Bytes(value))

    /** Deletes the key when this lease expires. */
    public fun lease(lease: Long): Put = apply { this.lease = LeaseId(lease) }

    /** Returns the key before the write. */
    public fun prevKv(): Put = apply { prevKv = true }

    /** Keeps the key's lease. */
    public fun keepLease(): Put = apply { keepLease = true }

    internal suspend fun run(client: io.keystead.Client, condition: Condition): PutResult =
        client.put(key, value, lease, prevKv, keepLease, condition)

    internal suspend fun run(guard: io.keystead.Guard): PutResult = guard.put(key, value, lease, prevKv, keepLease)

    override fun addTo(operations: Operations): Unit = operations.put(key, value, lease, prevKv, keepLease)
}

/** A deletion of keys, alone or in a transaction. The response is a [DeleteResult]. */
public class Delete(private val keys: Keys) : Op() {
    private var prevKv = false

    /** A deletion of one key. */
    public constructor(key: String) : this(Keys.one(key))

    /** Returns the deleted keys. */
    public fun prevKv(): Delete = apply { prevKv = true }

    internal suspend fun run(client: io.keystead.Client, condition: Condition): DeleteResult = client.delete(keys, prevKv, condition)

    override fun addTo(operations: Operations): Unit = operations.delete(keys, prevKv)
}

/**
 * A transaction: conditions, and two lists of operations, of which one runs. It can be an operation of another one.
 *
 * ```java
 * client.txn(new Txn()
 *     .whenAll(Txn.key("owner").missing())
 *     .then(new Put("owner", "me"))
 *     .otherwise(new Get("owner")));
 * ```
 */
public class Txn : Op() {
    private val compares = mutableListOf<Compare>()
    private val then = mutableListOf<Op>()
    private val otherwise = mutableListOf<Op>()

    /** Adds conditions. Without any, the operations of [then] run. */
    public fun whenAll(vararg compares: Compare): Txn = apply { this.compares += compares }

    /** Adds operations that run if all conditions hold. */
    public fun then(vararg operations: Op): Txn = apply { then += operations }

    /** Adds operations that run if a condition does not hold. */
    public fun otherwise(vararg operations: Op): Txn = apply { otherwise += operations }

    internal fun build(txn: io.keystead.Txn) {
        txn.whenAll(*compares.toTypedArray())
        txn.then { then.forEach { it.addTo(this) } }
        txn.otherwise { otherwise.forEach { it.addTo(this) } }
    }

    override fun addTo(operations: Operations): Unit = operations.txn(::build)

    public companion object {
        /** A key to compare. */
        @JvmStatic
        public fun key(key: String): ComparedKeys = each(Keys.one(key))

        /** A key to compare. */
        @JvmStatic
        public fun key(key: Bytes): ComparedKeys = each(Keys.one(key))

        /** Keys that must all satisfy a comparison. */
        @JvmStatic
        public fun each(keys: Keys): ComparedKeys = ComparedKeys(keys)
    }
}

/** The keys that a condition is about, with their fields. */
public class ComparedKeys internal constructor(private val keys: Keys) {
    /** How often the key was written since its creation. 0 if it does not exist. */
    public fun version(): Compared<Long> = number("version")

    /** The revision that created the key. */
    public fun createRevision(): Compared<Long> = number("create_revision")

    /** The revision that wrote the key last. */
    public fun modRevision(): Compared<Long> = number("mod_revision")

    /** The lease that the key is attached to. */
    public fun lease(): Compared<Long> = number("lease")

    /** The key's value. */
    public fun value(): Compared<Bytes> = Compared(keys, "value") { bytes(it) }

    /** The key does not exist. */
    public fun missing(): Compare = version().eq(0)

    /** The key exists. */
    public fun exists(): Compare = version().greater(0)

    private fun number(field: String) = Compared<Long>(keys, field) { long(it) }
}
