package io.keystead.async

import io.keystead.Alarm
import io.keystead.Hash
import io.keystead.Header
import io.keystead.Revision
import io.keystead.SavedSnapshot
import io.keystead.Status
import java.nio.file.Path
import java.util.concurrent.CompletableFuture

/** Maintenance of the member that the client is connected to. [Client.at] chooses one. */
public class Maintenance internal constructor(private val maintenance: io.keystead.Maintenance) {
    /** Computes the hash of the stored keys up to a revision; 0 is the newest. */
    @JvmOverloads
    public fun hash(revision: Long = 0): CompletableFuture<Hash> = future { maintenance.hash(Revision(revision)) }

    // From here on, bindings/generate writes the code.

    /** Reads the member's status. */
    public fun status(): CompletableFuture<Status> = future { maintenance.status() }

    /** Returns unused disk space to the file system. */
    public fun defragment(): CompletableFuture<Header> = future { maintenance.defragment() }

    /** Lists the active alarms. */
    public fun alarms(): CompletableFuture<List<Alarm>> = future { maintenance.alarms() }

    /** Clears an alarm, and returns the cleared ones. */
    public fun disarm(alarm: Alarm): CompletableFuture<List<Alarm>> = future { maintenance.disarm(alarm) }

    /** Makes another member the leader. */
    public fun moveLeader(target: Long): CompletableFuture<Header> = future { maintenance.moveLeader(target) }

    /** Saves a snapshot of the member to a file, which `etcdutl snapshot restore` reads. */
    public fun saveSnapshot(path: Path): CompletableFuture<SavedSnapshot> = future { maintenance.saveSnapshot(path) }
}
