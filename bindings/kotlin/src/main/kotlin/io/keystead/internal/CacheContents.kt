package io.keystead.internal

import io.keystead.Bytes
import io.keystead.Cache
import io.keystead.CacheEvent
import io.keystead.CacheView
import io.keystead.KeyValue
import io.keystead.Keys
import io.keystead.KeysteadException
import io.keystead.Revision
import io.keystead.events
import io.keystead.ready
import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.withContext
import java.util.TreeMap
import java.util.concurrent.ConcurrentHashMap

/** The keys of a [Cache]. The responses of [subscription] are applied in their order, so that the keys never go back. */
internal class CacheContents(private val subscription: Handle) {
    /** For reads of one key, which take no lock unless a change is being applied. */
    private val byKey = ConcurrentHashMap<Bytes, KeyValue>()

    /** For ranges. Guarded by itself, as is [revision]. */
    private val inOrder = TreeMap<Bytes, KeyValue>()
    private var revision = Revision(0)

    /** Why the cache has ended. */
    @Volatile
    var ended: KeysteadException? = null
        private set

    /** False after an offline start, until the first keys have arrived. */
    @Volatile
    var isLoaded = false
        private set

    /** [byKey] may have half of a revision. */
    @Volatile
    private var applying = false

    val size: Int get() = synchronized(inOrder) { ended?.let { throw it } ?: inOrder.size }

    fun get(key: Bytes): KeyValue? {
        var found = byKey[key]
        // Checked after the read: a caller that has seen one key of a transaction must find the others too.
        if (applying) found = synchronized(inOrder) { byKey[key] }
        ended?.let { throw it }
        return found
    }

    fun range(keys: Keys): CacheView = synchronized(inOrder) {
        ended?.let { throw it }
        val first = keys.prefix ?: keys.from ?: keys.key!!
        CacheView(revision, inOrder.tailMap(first).values.takeWhile { it.key in keys })
    }

    /** Applies what the native cache already has. */
    suspend fun catchUp(): Unit = withContext(Workers) {
        do {
            val applied = CompletableDeferred<Boolean>()
            // Not cancelled with the coroutine, because the answer's changes would be lost.
            Calls.startInOrder(ready(subscription.number)) { applied.complete(apply(it) { list { CacheEvent.read(this) } }) }
        } while (applied.await())
        ended?.let { throw it }
    }

    /** Applies a response. Returns false if it has no events, or the cache has ended. */
    fun apply(reply: Reply, read: Reply.() -> List<CacheEvent>? = { events() }): Boolean {
        try {
            val events = reply.read(read) ?: throw KeysteadException.closed("cache")
            if (events.isEmpty()) return false
            applyAll(events, reply)
        } catch (failure: Exception) {
            end(failure as? KeysteadException ?: KeysteadException.mismatch(failure.toString()))
        }
        return ended == null
    }

    private fun applyAll(events: List<CacheEvent>, reply: Reply) = synchronized(inOrder) {
        applying = true
        try {
            events.forEach(::apply)
        } catch (full: OutOfMemoryError) {
            // The keys may be what fills the heap, and the error needs memory too.
            clear()
            end(reply.drop(full))
        }
        applying = false
    }

    private fun apply(event: CacheEvent) = when (event) {
        is CacheEvent.State -> {
            val kept = event.view.kvs.associateByTo(HashMap()) { it.key }
            inOrder.keys.filter { it !in kept }.forEach(::remove)
            event.view.kvs.forEach(::put)
            revision = event.view.revision
            isLoaded = true
        }
        is CacheEvent.Changes -> {
            event.changes.forEach { if (it.deleted) remove(it.key) else put(it.kv) }
            revision = event.revision
        }
    }

    private fun put(kv: KeyValue) {
        // Otherwise a small key would keep the memory of a large answer.
        val own = kv.compact()
        byKey[own.key] = own
        inOrder[own.key] = own
    }

    private fun remove(key: Bytes) {
        byKey.remove(key)
        inOrder.remove(key)
    }

    private fun clear() {
        byKey.clear()
        inOrder.clear()
    }

    fun end(why: KeysteadException) {
        synchronized(inOrder) {
            if (ended == null) ended = why
            clear()
        }
        subscription.close()
    }
}
