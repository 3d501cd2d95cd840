package io.keystead

import io.keystead.internal.Reply
import io.keystead.internal.await
import java.nio.file.Path

/** Maintenance of the member that the client is connected to. [Client.at] chooses one. */
public class Maintenance internal constructor(private val client: Client) {
    /** Reads the member's status. */
    public suspend fun status(): Status = client.request("Client.status").await { Status.read(this) }

    /** Returns unused disk space to the file system. */
    public suspend fun defragment(): Header = client.request("Client.defragment").await { Header.read(this) }

    /** Computes the hash of the stored keys up to a revision, by default the newest. */
    public suspend fun hash(revision: Revision? = null): Hash =
        client.request("Client.hash").revision(revision).await { Hash(long(), revision(), revision()) }

    /** Lists the active alarms. */
    public suspend fun alarms(): List<Alarm> = client.request("Client.alarms").await { list { Alarm.read(this) } }

    /** Clears an alarm, and returns the cleared ones. */
    public suspend fun disarm(alarm: Alarm): List<Alarm> =
        client.request("Client.disarm").long(alarm.memberId).text(alarm.kind.name.lowercase()).await { list { Alarm.read(this) } }

    /** Makes another member the leader. */
    public suspend fun moveLeader(target: Long): Header = client.request("Client.moveLeader").long(target).await { Header.read(this) }

    /** Saves a snapshot of the member to a file, which `etcdutl snapshot restore` reads. */
    public suspend fun saveSnapshot(path: Path): SavedSnapshot =
        client.request("Client.saveSnapshot").text(path.toString()).await { SavedSnapshot(long(), text()) }
}

/** The status of a member. */
public data class Status(
    val header: Header,
    val version: String,
    val storageVersion: String,
    val dbSizeBytes: Long,
    val dbSizeInUseBytes: Long,
    val dbSizeQuotaBytes: Long,
    val leader: Long,
    val raftIndex: Long,
    val raftAppliedIndex: Long,
    val raftTerm: Long,
    val isLearner: Boolean,
    val errors: List<String>,
) {
    internal companion object {
        fun read(reply: Reply) = Status(
            Header.read(reply),
            reply.text(),
            reply.text(),
            reply.long(),
            reply.long(),
            reply.long(),
            reply.long(),
            reply.long(),
            reply.long(),
            reply.long(),
            reply.flag(),
            reply.list { text() },
        )
    }
}

/** The hash of the keys between the last compaction and [revision]. */
public data class Hash(
    val hash: Long,
    @get:JvmName("getCompactRevision") val compactRevision: Revision,
    @get:JvmName("getRevision") val revision: Revision,
) {
    public companion object {
        /** The constructor, for Java. */
        @JvmStatic
        public fun of(hash: Long, compactRevision: Long, revision: Long): Hash = Hash(hash, Revision(compactRevision), Revision(revision))
    }
}

/** What an alarm says. */
public enum class AlarmKind {
    /** The member's store is full. */
    NO_SPACE,

    /** The member's data differs from that of others. */
    CORRUPT,
}

/** An alarm of a member. */
public data class Alarm(val memberId: Long, val kind: AlarmKind) {
    internal companion object {
        fun read(reply: Reply) = Alarm(reply.long(), AlarmKind.valueOf(reply.text().uppercase()))
    }
}

/** A snapshot in a file. */
public data class SavedSnapshot(val sizeBytes: Long, val version: String)
