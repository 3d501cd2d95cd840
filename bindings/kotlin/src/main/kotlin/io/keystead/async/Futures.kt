package io.keystead.async

import io.keystead.internal.Callbacks
import io.keystead.internal.Place
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.future.future
import kotlinx.coroutines.launch
import java.time.Duration
import java.util.concurrent.CompletableFuture
import java.util.function.Consumer
import kotlin.time.Duration.Companion.INFINITE
import kotlin.time.toKotlinDuration

/** Starts a call on this thread, so that calls are sent in the order in which the program makes them. */
internal fun <T> future(call: suspend () -> T): CompletableFuture<T> = Callbacks.future(start = CoroutineStart.UNDISPATCHED) { call() }

/** Starts a call that takes [what] for the program; see [Acquiring]. */
internal fun <T> acquiring(what: String, call: suspend () -> T): CompletableFuture<T> {
    val result = Acquiring<T>(Place(what))
    val job = Callbacks.launch(start = CoroutineStart.UNDISPATCHED) {
        runCatching { call() }.onSuccess(result::deliver).onFailure { result.completeExceptionally(it) }
    }
    result.onEnd { job.cancel() }
    return result
}

/** Starts a call whose answer says nothing. */
internal fun done(call: suspend () -> Unit): CompletableFuture<Void?> = future {
    call()
    null
}

/** Passes each element to [listener]. The future completes when the flow ends, and cancelling it ends the flow. */
internal fun <T> Flow<T>.each(listener: Consumer<in T>): CompletableFuture<Void?> = Callbacks.future {
    collect { listener.accept(it) }
    null
}

/** A time limit. Null means none. */
internal fun Duration?.limit(): kotlin.time.Duration = this?.toKotlinDuration() ?: INFINITE
