package io.keystead

import io.keystead.internal.Callbacks
import io.keystead.internal.Log
import kotlinx.coroutines.channels.ReceiveChannel
import kotlinx.coroutines.channels.getOrElse
import kotlinx.coroutines.flow.distinctUntilChanged
import kotlinx.coroutines.flow.map
import kotlinx.coroutines.flow.produceIn
import kotlinx.coroutines.launch
import kotlin.time.Duration.Companion.seconds
import kotlin.time.TimeMark
import kotlin.time.TimeSource

/**
 * The parsed value of one key, which follows every change until it or its client is closed: see [Client.config]. An invalid or deleted
 * value is logged once, and the last good one stays.
 */
public class LiveConfig<T : Any> private constructor(private val source: ConfigSource<T>, first: T) : AutoCloseable {
    @Volatile
    private var state = State(first, null)

    /** Why the updates have ended. */
    @Volatile
    private var ended: KeysteadException? = null

    /** When the parser was called, until the callback has returned. */
    @Volatile
    private var busySince: TimeMark? = null

    /** The last good value, also during an outage and after [close]. Reading it costs no request. */
    public val current: T get() = state.value

    /**
     * Why [current] may differ from the stored value: [ErrorKind.INVALID_ARGUMENT] with the parser's exception as its cause,
     * [ErrorKind.NOT_FOUND], the [cache's error][Cache.error], or whatever else has stopped the updates. [ErrorKind.DEADLINE_EXCEEDED]
     * means that the parser or the callback has blocked for 10 s.
     */
    public val error: KeysteadException? get() = source.cache.error ?: ended ?: stall() ?: state.rejection

    /** Ends the updates. Closing it again does nothing. */
    override fun close(): Unit = source.close()

    private suspend fun follow(onChange: (T) -> Unit) {
        try {
            for (stored in source.values) {
                busySince = TimeSource.Monotonic.markNow()
                source.parse(stored).fold({ accept(it, onChange) }, ::reject)
                busySince = null
            }
            ended = KeysteadException.closed("configuration")
        } catch (failure: Throwable) {
            ended = source.asError(failure)
            source.values.cancel()
        }
    }

    private fun stall(): KeysteadException? = busySince?.takeIf { it.elapsedNow() >= STALL_LIMIT }?.let {
        KeysteadException(ErrorKind.DEADLINE_EXCEEDED, "${source.name} is not updated: its parser or callback blocks", code = 4)
    }

    private fun accept(value: T, onChange: (T) -> Unit) {
        state = State(value, null)
        runCatching { onChange(value) }.onFailure { Log.error("The callback of ${source.name} threw an exception.", it) }
    }

    private fun reject(rejection: Throwable) {
        Log.warn("${rejection.message}; keeping the current value")
        state = State(current, rejection as KeysteadException)
    }

    private class State<T>(val value: T, val rejection: KeysteadException?)

    internal companion object {
        /** The Rust client has the same limit. */
        private val STALL_LIMIT = 10.seconds

        suspend fun <T : Any> open(source: ConfigSource<T>, default: T?, onChange: (T) -> Unit): LiveConfig<T> {
            val config = runCatching { load(source, default) }.onFailure { source.close() }.getOrThrow()
            Callbacks.launch { config.follow(onChange) }
            return config
        }

        private suspend fun <T : Any> load(source: ConfigSource<T>, default: T?): LiveConfig<T> {
            if (!source.cache.isLoaded) {
                val message = "${source.name} has no default, and the cluster is unavailable"
                return LiveConfig(source, default ?: throw KeysteadException(ErrorKind.UNAVAILABLE, message, retryable = true, code = 14))
            }
            val stored = source.values.receiveCatching().getOrElse { throw it?.let(source::asError) ?: KeysteadException.closed("client") }
            val first = source.parse(stored)
            return LiveConfig(source, first.getOrElse { default ?: throw it }).apply { first.onFailure(::reject) }
        }
    }
}

/** The values of one key, and their parser. */
internal class ConfigSource<T : Any>(key: String, val cache: Cache, private val parser: (Bytes) -> T?) {
    val name = "the configuration \"$key\""

    /** Each new value, or null for a missing key. It fails with the cache, and also if a value does not fit into the heap. */
    val values: ReceiveChannel<Bytes?> = cache.subscribe().map(::valueOf).distinctUntilChanged().produceIn(Callbacks)

    /** A failure is a [KeysteadException]. Only its cause has the parser's message, which may quote a secret. */
    fun parse(stored: Bytes?): Result<T> {
        if (stored == null) return Result.failure(KeysteadException(ErrorKind.NOT_FOUND, "$name does not exist", code = 5))
        return runCatching { checkNotNull(parser(stored)) { "the parser returned null" } }.recoverCatching {
            throw KeysteadException(ErrorKind.INVALID_ARGUMENT, "$name is invalid: ${it.javaClass.name}", code = 3).initCause(it)
        }
    }

    /** The error for a failure that has ended the updates. */
    fun asError(failure: Throwable): KeysteadException = failure as? KeysteadException
        ?: KeysteadException(ErrorKind.INTERNAL, "$name no longer follows its key: $failure", code = 13).apply { initCause(failure) }

    fun close() {
        values.cancel()
        cache.close()
    }

    private fun valueOf(event: CacheEvent) = when (event) {
        is CacheEvent.State -> event.view.kvs.lastOrNull()?.value
        is CacheEvent.Changes -> event.changes.last().takeUnless { it.deleted }?.kv?.value
    }
}
