package io.keystead.async

import io.keystead.internal.Callbacks
import io.keystead.internal.Log
import io.keystead.internal.Place
import io.keystead.internal.SourceClosed
import io.keystead.internal.loggingEnd
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.catch
import kotlinx.coroutines.flow.transformWhile
import kotlinx.coroutines.future.future
import kotlinx.coroutines.launch
import java.time.Duration
import java.util.concurrent.CompletableFuture
import java.util.function.Consumer
import kotlin.time.Duration.Companion.INFINITE
import kotlin.time.toKotlinDuration

/** Starts a call on this thread, so that calls are sent in the order in which the application makes them. */
internal fun <T> future(call: suspend () -> T): CompletableFuture<T> = Callbacks.future(start = CoroutineStart.UNDISPATCHED) { call() }

/** Starts a call that takes [what] for the application; see [Acquiring]. */
internal fun <T> acquiring(what: String, call: suspend () -> T): CompletableFuture<T> = delivering(what) { future ->
    val result = call()
    if (!future.deliver(result)) (result as? AutoCloseable)?.close()
}

/** Like [acquiring], for a call that delivers its result itself. */
internal fun <T> delivering(what: String, call: suspend (Acquiring<T>) -> Unit): CompletableFuture<T> {
    val result = Acquiring<T>(Place(what))
    val job = Callbacks.launch(start = CoroutineStart.UNDISPATCHED) {
        runCatching { call(result) }.onFailure { result.completeExceptionally(it) }
    }
    result.onEnd { _, _ -> job.cancel() }
    return result
}

/** Starts a call whose response says nothing. */
internal fun done(call: suspend () -> Unit): CompletableFuture<Void?> = future {
    call()
    null
}

/** Starts [work] on a thread of the library. */
internal fun dispatched(work: suspend () -> Unit): CompletableFuture<Void?> = Callbacks.future {
    work()
    null
}

/**
 * Passes each element to [listener], also after it has thrown an exception. The future completes when the flow ends, and cancelling it
 * ends the flow.
 */
internal fun <T> Flow<T>.each(listener: Consumer<in T>): CompletableFuture<Void?> {
    val place = Place("the subscription")
    return dispatched {
        loggingEnd(place) {
            catch { if (it !is SourceClosed) throw it }.collect { element ->
                try {
                    listener.accept(element)
                } catch (failure: Exception) {
                    Log.error("The listener that was added at ${place.caller} threw an exception. It still gets later events.", failure)
                }
            }
        }
    }
}

/** The elements up to and including the first for which [isLast] is true. */
internal fun <T> Flow<T>.upTo(isLast: (T) -> Boolean): Flow<T> = transformWhile {
    emit(it)
    !isLast(it)
}

/** A time limit. Null means none. */
internal fun Duration?.limit(): kotlin.time.Duration = this?.toKotlinDuration() ?: INFINITE
