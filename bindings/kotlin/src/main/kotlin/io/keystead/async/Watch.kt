package io.keystead.async

import io.keystead.WatchEvent
import io.keystead.internal.Abandonable
import io.keystead.internal.Callbacks
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.launch
import java.time.Duration
import java.util.concurrent.CompletableFuture
import java.util.function.Consumer
import kotlin.time.toJavaDuration

/** A running watch. Each event goes to one reader. Keep a reference to it: an unreachable watch ends. */
public class Watch internal constructor(private val watch: io.keystead.Watch) : AutoCloseable {
    /** The futures on which a `get` gave up, oldest first. */
    private val abandoned = LinkedHashSet<Batch>()

    private inner class Batch : Abandonable<List<WatchEvent>>() {
        override fun onGiveUp() {
            synchronized(abandoned) { abandoned += this }
        }
    }

    /**
     * Waits for events and returns all that have arrived. Empty when the watch was closed. `cancel` or `orTimeout` on this future loses
     * no event. Neither does a `get` that times out or is interrupted: the next call returns the same future, unless it has been read.
     */
    public fun nextBatch(): CompletableFuture<List<WatchEvent>> = synchronized(abandoned) {
        abandoned.removeIf { !it.isAbandoned || it.isCancelled }
        abandoned.firstOrNull()?.also { abandoned -= it }
    } ?: newBatch()

    private fun newBatch(): Batch {
        val result = Batch()
        val reader = Callbacks.launch(start = CoroutineStart.UNDISPATCHED) {
            runCatching { watch.batchFor(result) }.fold(result::complete, result::completeExceptionally)
        }
        result.onEnd { _, _ -> reader.cancel() }
        return result
    }

    /** Passes the next events to [listener], one after the other, until the watch is closed. */
    public fun events(listener: Consumer<WatchEvent>): CompletableFuture<Void?> = watch.events().each(listener)

    /**
     * Requests a [WatchEvent.Progress], without waiting for it, and returns the store's current revision. The event follows all changes up
     * to that revision. Another thread may be reading.
     */
    public fun requestProgress(): CompletableFuture<Long> = future { watch.requestProgress().number }

    /** How far the watch is behind the server. */
    public fun lag(): Lag = Lag.of(watch.lag())

    /** Cancels the watch and drops the events that were not read. */
    override fun close(): Unit = watch.close()
}

/** How far a watch or a cache is behind the server. [staleness] is the time since it was surely up to date. */
public data class Lag(val revision: Long, val staleness: Duration, val bufferedBytes: Long, val connected: Boolean) {
    internal companion object {
        fun of(lag: io.keystead.Lag) = Lag(lag.revision.number, lag.staleness.toJavaDuration(), lag.bufferedBytes, lag.connected)
    }
}
