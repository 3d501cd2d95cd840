package io.keystead

import io.keystead.internal.Abandonable
import io.keystead.internal.Calls
import io.keystead.internal.Handle
import io.keystead.internal.Reply
import io.keystead.internal.Request
import io.keystead.internal.await
import io.keystead.internal.now
import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.FlowCollector
import kotlinx.coroutines.flow.transform
import kotlinx.coroutines.future.await
import kotlinx.coroutines.sync.Mutex
import kotlinx.coroutines.sync.withLock
import java.util.concurrent.ConcurrentLinkedQueue
import kotlin.time.Duration

/** What a watch does when the history that it needs is gone. */
public enum class OnGap {
    /** It reports the whole state. */
    RESET,

    /** It reports what changed. Needs [WatchOptions.stateFirst] and no filter. */
    DIFF,

    /** It fails. */
    FAIL,
}

/** The options of a watch. */
public class WatchOptions internal constructor(private val keys: Keys) {
    /** Begins with the changes of this revision. 0 is the next one. */
    @get:JvmName("getStartRevision")
    @set:JvmName("setStartRevision")
    public var startRevision: Revision = Revision(0)

    /** Begins with a [WatchEvent.Reset] that has the current keys. */
    public var stateFirst: Boolean = false

    /** Adds the previous key to each change. */
    public var prevKv: Boolean = false

    /** Leaves writes out. */
    public var noPut: Boolean = false

    /** Leaves deletions out. */
    public var noDelete: Boolean = false

    /** Reports progress without changes, too. */
    public var progress: Boolean = false

    /** How many bytes of unread events to keep. 0 lets the client choose. A slow reader loses no event. */
    public var bufferBytes: Long = 0

    /** What to do if the history is gone. */
    public var onGap: OnGap = OnGap.RESET

    /** The maximum number of keys that [OnGap.DIFF] may remember. */
    public var maxKeys: Long = 100_000

    /** An alias of [maxKeys]. */
    public var mostKeys: Long
        get() = maxKeys
        set(value) {
            maxKeys = value
        }

    internal fun write(request: Request) = request.keys(keys).revision(startRevision)
        .flag(stateFirst).flag(prevKv).flag(noPut).flag(noDelete).flag(progress)
        .long(bufferBytes).text(onGap.name.lowercase()).long(maxKeys)
}

/** One change of a key. The value of a deleted key is empty. */
public data class Change(val deleted: Boolean, val kv: KeyValue, val prevKv: KeyValue?) {
    /** The changed key. */
    val key: Bytes get() = kv.key

    /** Its new value. */
    val value: Bytes get() = kv.value

    internal companion object {
        fun read(reply: Reply) = Change(reply.flag(), KeyValue.read(reply), reply.optional { KeyValue.read(this) })
    }
}

/** What a watch reports. */
public sealed interface WatchEvent {
    /** The changes of one revision. [last] is false if more of the same revision follow. */
    public data class Changes(
        @get:JvmName("getRevision") val revision: Revision,
        val changes: List<Change>,
        val last: Boolean,
    ) : WatchEvent {
        public companion object Factory {
            /** The constructor, for Java. */
            @JvmStatic
            public fun of(revision: Long, changes: List<Change>, last: Boolean): Changes = Changes(Revision(revision), changes, last)
        }
    }

    /** There are no other changes up to this revision. */
    public data class Progress(@get:JvmName("getRevision") val revision: Revision) : WatchEvent {
        public companion object Factory {
            /** The constructor, for Java. */
            @JvmStatic
            public fun of(revision: Long): Progress = Progress(Revision(revision))
        }
    }

    /** The watch was interrupted by [error] and is connecting again. What was reported may be outdated until [Resumed]. */
    public data class Disconnected(val error: KeysteadException) : WatchEvent

    /** The watch continues after an interruption. Nothing was lost. */
    public data class Resumed(@get:JvmName("getRevision") val revision: Revision) : WatchEvent {
        public companion object Factory {
            /** The constructor, for Java. */
            @JvmStatic
            public fun of(revision: Long): Resumed = Resumed(Revision(revision))
        }
    }

    /** The state at a revision, which replaces everything reported before. Large states come in several pages. */
    public data class Reset(
        val cause: ResetCause,
        @get:JvmName("getRevision") val revision: Revision,
        val page: Long,
        val kvs: List<KeyValue>,
        val last: Boolean,
    ) : WatchEvent {
        public companion object Factory {
            /** The constructor, for Java. */
            @JvmStatic
            public fun of(cause: ResetCause, revision: Long, page: Long, kvs: List<KeyValue>, last: Boolean): Reset =
                Reset(cause, Revision(revision), page, kvs, last)
        }
    }

    /** What changed while the history was gone. */
    public data class Diff(
        val cause: ResetCause,
        @get:JvmName("getRevision") val revision: Revision,
        val changes: List<Change>,
        val last: Boolean,
    ) : WatchEvent {
        public companion object Factory {
            /** The constructor, for Java. */
            @JvmStatic
            public fun of(cause: ResetCause, revision: Long, changes: List<Change>, last: Boolean): Diff =
                Diff(cause, Revision(revision), changes, last)
        }
    }

    public companion object {
        internal fun read(reply: Reply): WatchEvent = with(reply) {
            when (val kind = text()) {
                "changes" -> Changes(revision(), list { Change.read(this) }, flag())
                "progress" -> Progress(revision())
                "disconnected" -> Disconnected(error())
                "resumed" -> Resumed(revision())
                "reset" -> Reset(ResetCause.read(this), revision(), long(), list { KeyValue.read(this) }, flag())
                "diff" -> Diff(ResetCause.read(this), revision(), list { Change.read(this) }, flag())
                else -> throw KeysteadException.mismatch(kind)
            }
        }
    }
}

/** Why a watch reports the state. */
public enum class ResetCause {
    /** The watch begins with it. */
    BEGUN,

    /** The history was compacted. */
    COMPACTED,

    /** The cluster was restored from a snapshot. */
    RESTORED,
    ;

    internal companion object {
        fun read(reply: Reply) = valueOf(reply.text().uppercase())
    }
}

/** How far a watch or a cache is behind the server. [staleness] is the time since it was surely up to date. */
public data class Lag(
    @get:JvmName("getRevision") val revision: Revision,
    val staleness: Duration,
    val bufferedBytes: Long,
    val connected: Boolean,
) {
    internal companion object {
        fun read(reply: Reply) = Lag(reply.revision(), reply.duration(), reply.long(), reply.flag())
    }
}

/** A running watch. Each event goes to one reader. Keep a reference to it: an unreachable watch ends. */
public class Watch internal constructor(reply: Reply) : AutoCloseable {
    private val handle = Handle(reply.handle, "watch")
    private val reading = Mutex()

    /** The reply that the next reader gets. It outlives a cancelled reader, so that no event is lost. */
    @Volatile
    private var next: CompletableDeferred<Reply?>? = null

    /** The last batch, if it was for a future. */
    private var offer: Offer? = null

    /** The rest of the batch that [events] emits. It outlives a collector that ends early. */
    private val unread = ConcurrentLinkedQueue<WatchEvent>()

    /** Waits for events and returns all that have arrived. Empty when the watch was closed. A cancelled coroutine loses no event. */
    public suspend fun nextBatch(): List<WatchEvent> = batchFor(null)

    /** The next events, with which the caller must complete [future]. If that has ended in another way, the next reader gets them. */
    internal suspend fun batchFor(future: Abandonable<List<WatchEvent>>?): List<WatchEvent> = reading.withLock {
        val batch = offer?.refused()?.takeUnless { handle.isClosed } ?: takeUnread() ?: read()
        offer = future?.let { Offer(batch, it) }
        batch.getOrThrow()
    }

    /** The next events, until the watch is closed or has failed. If a collector ends early, the next one continues where it stopped. */
    public fun events(): Flow<WatchEvent> = object : Flow<WatchEvent> {
        // The `emit` of the `flow` builder would drop an event if the coroutine is cancelled at that moment.
        override suspend fun collect(collector: FlowCollector<WatchEvent>) {
            while (unread.isNotEmpty() || unread.addAll(nextBatch())) {
                currentCoroutineContext().ensureActive()
                if (handle.isClosed) return
                unread.poll()?.let { collector.emit(it) }
            }
        }
    }

    /**
     * Requests a [WatchEvent.Progress], without waiting for it, and returns the store's current revision. The event follows all changes up
     * to that revision. Another coroutine may be reading.
     */
    public suspend fun requestProgress(): Revision = Request("Watcher.requestProgress").long(handle.get()).await { revision() }

    /** How far the watch is behind the server. */
    public fun lag(): Lag = Request("Watch.lag").long(handle.get()).now { optional { Lag.read(this) } }!!

    /** Cancels the watch and drops the events that were not read. */
    override fun close() {
        handle.close()
        unread.clear()
        next?.complete(null)
    }

    private fun takeUnread() = generateSequence { unread.poll() }.toList().takeIf { it.isNotEmpty() }?.let { Result.success(it) }

    private suspend fun read(): Result<List<WatchEvent>> {
        val reply = (next ?: start()).await().takeUnless { handle.isClosed }
        val batch = runCatching { reply?.read { optional { list { WatchEvent.read(this) } } }.orEmpty() }
        // Later events would hide the gap, so every later reader gets this failure too.
        if (reply?.isDropped == true) Calls.close(handle.number) else next = null
        return batch
    }

    private fun start(): CompletableDeferred<Reply?> {
        val reply = CompletableDeferred<Reply?>()
        next = reply
        val request = Request("Watch.next").long(handle.number).long(BATCH).limit(null)
        if (!handle.start(request) { reply.complete(it) }) reply.complete(null)
        return reply
    }

    private class Offer(val batch: Result<List<WatchEvent>>, val future: Abandonable<List<WatchEvent>>) {
        /** Waits until the future has ended, and returns the events or the watch's error unless it has ended with them. */
        suspend fun refused(): Result<List<WatchEvent>>? {
            val isTaken = future.onEnd { events, error -> events === batch.getOrNull() && error === batch.exceptionOrNull() }
            return if (isTaken.await()) null else batch
        }
    }

    private companion object {
        /** The most changes of a batch, or slightly more. The cost of a call disappears behind theirs. */
        const val BATCH = 1000L
    }
}

/**
 * Each change by itself. The state that a watch begins with becomes one write per key.
 *
 * @throws KeysteadException of the kind [ErrorKind.COMPACTED] if the watch could not report every change
 */
public fun Flow<WatchEvent>.changes(): Flow<Change> = transform { event ->
    when (event) {
        is WatchEvent.Changes -> event.changes.forEach { emit(it) }
        is WatchEvent.Diff -> event.changes.forEach { emit(it) }
        is WatchEvent.Reset -> {
            if (event.cause != ResetCause.BEGUN) {
                throw KeysteadException(ErrorKind.COMPACTED, "the history was compacted or restored, so changes are missing", code = 11)
            }
            event.kvs.forEach { emit(Change(deleted = false, it, prevKv = null)) }
        }
        is WatchEvent.Progress, is WatchEvent.Disconnected, is WatchEvent.Resumed -> {}
    }
}
