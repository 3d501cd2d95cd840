package io.keystead

import io.keystead.internal.CacheContents
import io.keystead.internal.Handle
import io.keystead.internal.Reply
import io.keystead.internal.Request
import io.keystead.internal.await
import io.keystead.internal.done
import io.keystead.internal.now
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.flow

/**
 * A copy of a key range in this process, which a watch keeps up to date. Reading it costs no request and does not leave the JVM.
 *
 * The native client has a second copy, so the keys take their memory twice.
 */
public class Cache private constructor(
    private val handle: Handle,
    private val keys: Keys,
    private val contents: CacheContents,
) : AutoCloseable {
    /** Why the keys may be stale, such as an outage or a missing permission. Null while they are current. The cache retries by itself. */
    public val error: KeysteadException?
        get() = when {
            handle.isClosed -> KeysteadException.closed("cache")
            else -> contents.ended ?: interruption() ?: if (contents.isLoaded) null else KeysteadException.notLoaded(null)
        }

    /** False after an offline start, until the first keys have arrived. */
    internal val isLoaded: Boolean get() = contents.isLoaded

    /** The number of keys. */
    public val size: Int get() = loaded().size

    /** A key, or null if it does not exist. */
    public operator fun get(key: Bytes): KeyValue? {
        val found = loaded().get(key)
        if (found == null && key !in keys) {
            val advice = "pass whole keys, including their prefix, or cache a wider range"
            throw KeysteadException(ErrorKind.INVALID_ARGUMENT, "$key is outside the keys of the cache, $keys; $advice", code = 3)
        }
        return found
    }

    /** A key, or null if it does not exist. */
    public operator fun get(key: String): KeyValue? = get(Bytes(key))

    /** Whether a key exists. */
    public operator fun contains(key: String): Boolean = get(key) != null

    /** The cached keys within [keys], all at one revision and in their order. */
    public fun range(keys: Keys = this.keys): CacheView = loaded().range(keys)

    /** Reads a key including every write that finished before this call. */
    public suspend fun getLinearizable(key: String): KeyValue? {
        sync()
        return get(key)
    }

    /** Waits until the cache has every write that finished before this call. */
    public suspend fun sync() {
        request("Cache.sync").done()
        contents.catchUp()
    }

    /** Waits until the cache has every write up to a revision, for example that of a [PutResult]. */
    public suspend fun reach(revision: Revision) {
        request("Cache.reach").revision(revision).done()
        contents.catchUp()
    }

    /** How far the cache is behind the server. */
    public fun lag(): Lag = request("Cache.lag").now { Lag.read(this) }

    /** All keys first, and then every change. */
    public fun subscribe(): Flow<CacheEvent> = flow {
        Handle(request("Cache.subscribe").now { handle }, "subscription").use { subscription ->
            while (true) (next(subscription.get()).await { events() } ?: break).forEach { emit(it) }
        }
    }

    /** Closes the cache and frees its keys. Later reads fail. */
    override fun close() {
        if (!handle.isClosed) request("Cache.close").now { }
        handle.close()
        contents.end(KeysteadException.closed("cache"))
    }

    private fun loaded() = if (contents.isLoaded) contents else throw contents.ended ?: KeysteadException.notLoaded(interruption())

    private fun interruption() = request("Cache.error").now { optional { error() } }

    private fun request(method: String) = Request(method).long(handle.get())

    internal companion object {
        suspend fun open(request: Request, keys: Keys): Cache {
            val cache = Handle(request.await { handle }, "cache")
            val subscription = Handle(Request("Cache.subscribe").long(cache.get()).now { handle }, "cache")
            val contents = CacheContents(subscription)
            val opened = Cache(cache, keys, contents)
            // The first response has the keys, except after an offline start.
            runCatching { contents.catchUp() }.onFailure { opened.close() }.getOrThrow()
            follow(subscription, contents)
            return opened
        }

        private fun follow(subscription: Handle, contents: CacheContents) {
            val native = subscription.get()
            subscription.follow { reply -> if (reply == null || contents.apply(reply)) next(native) else null }
        }
    }
}

private const val BATCH = 10_000L

private fun next(subscription: Long) = Request("Cache.next").long(subscription).long(BATCH)

/** Takes the events that are ready, which may be none. */
internal fun ready(subscription: Long) = Request("Cache.ready").long(subscription).long(BATCH)

internal fun Reply.events(): List<CacheEvent>? = optional { list { CacheEvent.read(this) } }

/** Cached keys, all at one revision. */
public data class CacheView(@get:JvmName("getRevision") val revision: Revision, val kvs: List<KeyValue>) {
    /** One of these keys, or null. Unlike calls of [Cache.get], all calls see the same revision. */
    public operator fun get(key: Bytes): KeyValue? = kvs.getOrNull(kvs.binarySearchBy(key) { it.key })

    /** One of these keys, or null. */
    public operator fun get(key: String): KeyValue? = get(Bytes(key))

    public companion object {
        /** The constructor, for Java. */
        @JvmStatic
        public fun of(revision: Long, kvs: List<KeyValue>): CacheView = CacheView(Revision(revision), kvs)
    }
}

/** What a subscriber of a cache sees. */
public sealed interface CacheEvent {
    /** All keys: the first event, and again after the subscriber was too slow to get every change. */
    public data class State(val view: CacheView) : CacheEvent

    /** The changes since the event before. */
    public data class Changes(@get:JvmName("getRevision") val revision: Revision, val changes: List<Change>) : CacheEvent {
        public companion object Factory {
            /** The constructor, for Java. */
            @JvmStatic
            public fun of(revision: Long, changes: List<Change>): Changes = Changes(Revision(revision), changes)
        }
    }

    public companion object {
        internal fun read(reply: Reply): CacheEvent = with(reply) {
            when (val kind = text()) {
                "state" -> State(CacheView(revision(), list { KeyValue.read(this) }))
                "changes" -> Changes(revision(), list { Change.read(this) })
                else -> throw KeysteadException.mismatch(kind)
            }
        }
    }
}
