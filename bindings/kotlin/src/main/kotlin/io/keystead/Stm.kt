package io.keystead

import io.keystead.internal.Handle
import io.keystead.internal.Request
import io.keystead.internal.await
import io.keystead.internal.now

/** Which changes by others make the function of [Client.stm] run again. */
public enum class Isolation {
    /** Changes of keys that it read, or that it writes. Its reads are all from one revision. */
    SERIALIZABLE_SNAPSHOT,

    /** Changes of keys that it read. Its reads are all from one revision. */
    SERIALIZABLE,

    /** Changes of keys that it read. */
    REPEATABLE_READS,

    /** None. */
    READ_COMMITTED,
}

/** One run of the function of [Client.stm]. It ends when the function returns. */
public class Stm private constructor(private val run: Handle) {
    /** Reads a key's value, including this run's own writes. */
    public suspend fun get(key: Bytes): Bytes? = request("StmRun.get").bytes(key).await { optional { bytes() } }

    /** Reads a key's value, including this run's own writes. */
    public suspend fun get(key: String): Bytes? = get(Bytes(key))

    /** Reads the keys and values of a range, including this run's own writes. */
    public suspend fun range(keys: Keys): Map<Bytes, Bytes> =
        request("StmRun.range").keys(keys).await { list { bytes() to bytes() }.toMap() }

    /** Writes a key when the function has returned. */
    public fun put(key: Bytes, value: Bytes, lease: LeaseId? = null): Unit =
        request("StmRun.put").bytes(key).bytes(value).lease(lease).now { }

    /** Writes a key when the function has returned. */
    public fun put(key: String, value: String, lease: LeaseId? = null): Unit = put(Bytes(key), Bytes(value), lease)

    /** Deletes a key when the function has returned. */
    public fun delete(key: Bytes): Unit = request("StmRun.delete").bytes(key).now { }

    /** Deletes a key when the function has returned. */
    public fun delete(key: String): Unit = delete(Bytes(key))

    private fun request(method: String) = Request(method).long(run.get())

    internal companion object {
        suspend fun <T> run(new: Request, body: suspend Stm.() -> T): T = Handle(new.now { handle }, "transaction").use { runs ->
            while (true) {
                val begun = Request("Stm.begin").long(runs.get()).await { handle }
                Handle(begun, "transaction").use { run ->
                    val result = runCatching { Stm(run).body() }
                    // After a compaction has made a read fail, the commit fails too, and counts the attempt.
                    if (result.isFailure && !Request("StmRun.isOutdated").long(run.get()).now { flag() }) result.getOrThrow()
                    if (Request("StmRun.commit").long(run.get()).await { flag() }) return result.getOrThrow()
                }
            }
            @Suppress("UNREACHABLE_CODE")
            error("the loop only returns")
        }
    }
}
