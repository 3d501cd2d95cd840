package io.keystead.async

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.future.future
import java.time.Duration
import java.util.concurrent.CompletableFuture
import java.util.function.Consumer
import kotlin.time.Duration.Companion.INFINITE
import kotlin.time.toKotlinDuration

/** Completes futures and runs listeners. They may block, so Java's common pool is too small: it has one thread on two cores. */
private object Callbacks : CoroutineScope {
    private const val MOST_THREADS = 256

    override val coroutineContext = Dispatchers.IO.limitedParallelism(MOST_THREADS)
}

/** Starts a call on this thread, so that calls are sent in the order in which the program makes them. */
internal fun <T> future(call: suspend () -> T): CompletableFuture<T> = Callbacks.future(start = CoroutineStart.UNDISPATCHED) { call() }

/** Starts a call whose result must be closed. Closes it if the future was cancelled or timed out while the result arrived. */
internal fun <T : AutoCloseable?> opening(call: suspend () -> T): CompletableFuture<T> {
    val opened = CompletableFuture<T>()
    val result = future { call().also(opened::complete) }
    result.whenComplete { delivered, _ -> opened.thenAccept { if (it !== delivered) it?.close() } }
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
