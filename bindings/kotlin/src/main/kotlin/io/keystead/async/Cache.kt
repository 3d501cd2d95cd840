package io.keystead.async

import io.keystead.Bytes
import io.keystead.CacheEvent
import io.keystead.CacheView
import io.keystead.KeyValue
import io.keystead.Keys
import io.keystead.KeysteadException
import io.keystead.Revision
import java.util.concurrent.CompletableFuture
import java.util.function.Consumer

/** A copy of a key range in this process, which a watch keeps up to date. Reading it costs no request. */
public class Cache internal constructor(private val cache: io.keystead.Cache) : AutoCloseable {
    /** Why the keys may be stale, such as an outage or a missing permission. Null while they are current. The cache retries by itself. */
    public val error: KeysteadException? get() = cache.error

    /** The number of keys. */
    public val size: Int get() = cache.size

    /** A key, or null if it does not exist. */
    public fun get(key: Bytes): KeyValue? = cache[key]

    /** A key, or null if it does not exist. */
    public fun get(key: String): KeyValue? = cache[key]

    /** Whether a key exists. */
    public fun contains(key: String): Boolean = key in cache

    /** All cached keys, at one revision and in their order. */
    public fun range(): CacheView = cache.range()

    /** The cached keys within [keys], all at one revision and in their order. */
    public fun range(keys: Keys): CacheView = cache.range(keys)

    /** Reads a key including every write that finished before this call. The result is null if it does not exist. */
    public fun getLinearizable(key: String): CompletableFuture<KeyValue?> = future { cache.getLinearizable(key) }

    /** Waits until the cache has every write up to a revision, for example that of a [io.keystead.PutResult]. */
    public fun reach(revision: Long): CompletableFuture<Void?> = done { cache.reach(Revision(revision)) }

    /** How far the cache is behind the server. */
    public fun lag(): Lag = Lag.of(cache.lag())

    /** Passes all keys to [listener] first, and then every change, until the future is cancelled. */
    public fun subscribe(listener: Consumer<CacheEvent>): CompletableFuture<Void?> = cache.subscribe().each(listener)

    /** Closes the cache and frees its keys. Later reads fail. */
    override fun close(): Unit = cache.close()

    // From here on, bindings/generate writes the code.

    /** Waits until the cache has every write that finished before this call. */
    public fun sync(): CompletableFuture<Void?> = done { cache.sync() }
}
