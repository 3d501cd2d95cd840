package io.keystead

import io.keystead.internal.Reply
import java.time.Instant

/** A state of the store. Each transaction that writes makes the next one. */
@JvmInline
public value class Revision(public val number: Long) : Comparable<Revision> {
    override fun compareTo(other: Revision): Int = number.compareTo(other.number)

    /** The revision [count] after this one. */
    public operator fun plus(count: Long): Revision = Revision(number + count)

    /** The revision [count] before this one. */
    public operator fun minus(count: Long): Revision = Revision(number - count)

    override fun toString(): String = number.toString()
}

/** The id of a lease. */
@JvmInline
public value class LeaseId(public val id: Long) {
    /** The id as etcdctl writes it. */
    override fun toString(): String = java.lang.Long.toHexString(id)
}

/** Which member responded, and the store's revision when it did. */
public data class Header(
    val clusterId: Long,
    val memberId: Long,
    @get:JvmName("getRevision") val revision: Revision,
    val raftTerm: Long,
) {
    public companion object {
        /** The constructor, for Java. */
        @JvmStatic
        public fun of(clusterId: Long, memberId: Long, revision: Long, raftTerm: Long): Header =
            Header(clusterId, memberId, Revision(revision), raftTerm)

        @JvmName("read")
        internal fun read(reply: Reply) = Header(reply.long(), reply.long(), reply.revision(), reply.long())
    }
}

/**
 * A key with its value.
 *
 * [createRevision] created the key, [modRevision] wrote it last, and [version] counts its writes since the creation. [lease] is null if the
 * key has none.
 */
public data class KeyValue(
    val key: Bytes,
    val value: Bytes,
    @get:JvmName("getCreateRevision") val createRevision: Revision,
    @get:JvmName("getModRevision") val modRevision: Revision,
    val version: Long,
    @get:JvmName("getLease") val lease: LeaseId?,
) {
    /** [lease] as a number, which is how Java sees the lease of a session or a guard. 0 if the key has none. */
    val leaseId: Long get() = lease?.id ?: 0

    internal fun compact() = copy(key = key.compact(), value = value.compact())

    public companion object {
        /** The constructor, for Java. A [leaseId] of 0 is no lease. */
        @JvmStatic
        public fun of(key: Bytes, value: Bytes, createRevision: Long, modRevision: Long, version: Long, leaseId: Long): KeyValue =
            KeyValue(key, value, Revision(createRevision), Revision(modRevision), version, LeaseId(leaseId).takeIf { leaseId != 0L })

        @JvmName("read")
        internal fun read(reply: Reply) = of(reply.bytes(), reply.bytes(), reply.long(), reply.long(), reply.long(), reply.long())
    }
}

/**
 * A process that holds a lock, waits for one or runs a job.
 *
 * [since] is when it asked for the lock or started the job, by the clock of its host.
 */
public data class ClientProcess(val host: String, val program: String, val pid: Long, val since: Instant) {
    internal companion object {
        fun read(reply: Reply) = ClientProcess(reply.text(), reply.text(), reply.long(), Instant.ofEpochSecond(reply.long()))
    }
}

/** One response of a transaction. */
public sealed interface OpResult {
    public companion object {
        internal fun read(reply: Reply): OpResult = when (val kind = reply.text()) {
            "range" -> RangeResult.read(reply)
            "put" -> PutResult.read(reply)
            "delete" -> DeleteResult.read(reply)
            "txn" -> TxnResult.read(reply)
            else -> throw KeysteadException.mismatch(kind)
        }
    }
}

/** The keys that a read found. [count] counts all keys of the range, and [more] is true if the limit cut some off. */
public data class RangeResult(val header: Header, val kvs: List<KeyValue>, val more: Boolean, val count: Long) :
    OpResult,
    Iterable<KeyValue> by kvs {
    internal companion object {
        fun read(reply: Reply) =
            RangeResult(Header.read(reply), reply.list { KeyValue.read(this) }, reply.flag(), reply.long())
    }
}

/** The response to a write. [prevKv] is the key before the write, if it was asked for and there was one. */
public data class PutResult(val header: Header, val prevKv: KeyValue?) : OpResult {
    /** The revision of the write. */
    @get:JvmName("getRevision")
    val revision: Revision get() = header.revision

    internal companion object {
        fun read(reply: Reply) = PutResult(Header.read(reply), reply.optional { KeyValue.read(this) })
    }
}

/** The response to a deletion. [prevKvs] has the deleted keys, if they were asked for. */
public data class DeleteResult(val header: Header, val deleted: Long, val prevKvs: List<KeyValue>) : OpResult {
    internal companion object {
        fun read(reply: Reply) = DeleteResult(Header.read(reply), reply.long(), reply.list { KeyValue.read(this) })
    }
}

/**
 * The response to a transaction. [succeeded] indicates whether all conditions held, and [results] has the responses of the operations that
 * ran.
 *
 * [results] is null if the transaction ran once, but its response was lost.
 */
public data class TxnResult(val header: Header, val succeeded: Boolean, val results: List<OpResult>?) : OpResult {
    internal companion object {
        fun read(reply: Reply) = TxnResult(Header.read(reply), reply.flag(), reply.list { OpResult.read(this) })

        fun readOnce(reply: Reply) =
            TxnResult(Header.read(reply), reply.flag(), reply.optional { list { OpResult.read(this) } })
    }
}
