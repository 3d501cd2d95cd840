package io.keystead.internal

import io.keystead.internal.uniffi.runMethod
import io.keystead.internal.uniffi.submitRequests
import io.keystead.internal.uniffi.waitForReplies
import kotlinx.coroutines.CancellableContinuation
import kotlinx.coroutines.CoroutineDispatcher
import kotlinx.coroutines.ExperimentalCoroutinesApi
import kotlinx.coroutines.suspendCancellableCoroutine
import java.nio.ByteBuffer
import java.util.concurrent.ConcurrentHashMap
import java.util.concurrent.ConcurrentLinkedQueue
import java.util.concurrent.atomic.AtomicBoolean
import java.util.concurrent.atomic.AtomicLong
import kotlin.coroutines.ContinuationInterceptor
import kotlin.coroutines.resume

/**
 * The calls under way. Requests that come together cross to the native library together, and so do replies. One of the [Threads] takes the
 * replies of the whole process.
 */
internal object Calls {
    private val tokens = AtomicLong()
    private val running = ConcurrentHashMap<Long, (Reply) -> Unit>()

    /** Requests with their tokens that no thread has submitted yet. */
    private val waiting = ConcurrentLinkedQueue<ByteBuffer>()
    private val submitting = AtomicBoolean()

    /** Starts a call and returns its token. [settled] gets the reply on the thread of the replies, where it must not block. */
    fun start(request: Request, settled: (Reply) -> Unit): Long {
        val token = tokens.incrementAndGet()
        Threads.retain()
        running[token] = settled
        submit(request.submitted(token))
        return token
    }

    /** Cancels a call. Its reply is dropped, and an object in it is closed. */
    fun cancel(token: Long) {
        running.remove(token) ?: return
        submit(Request("cancel").submitted(token))
        Threads.release()
    }

    /** Closes a native object. What it does ends in the background. */
    fun close(handle: Long) {
        if (handle != 0L) submit(Request("close").submitted(handle))
    }

    /** The thread that finds [submitting] unset submits for all others. */
    private fun submit(request: ByteBuffer) {
        waiting.add(request)
        while (waiting.isNotEmpty() && submitting.compareAndSet(false, true)) {
            try {
                submitBatch()
            } finally {
                submitting.set(false)
            }
        }
    }

    private fun submitBatch() {
        val batch = ArrayList<ByteBuffer>()
        var bytes = 0L
        while (bytes < MOST_BATCH_BYTES) {
            val request = waiting.poll() ?: break
            batch += request
            bytes += request.remaining()
        }
        if (batch.isNotEmpty()) submitRequests(blockOf(batch))
    }

    /** Blocks until there are replies, and settles their calls. */
    fun takeReplies() = readBlock(waitForReplies()) { replies ->
        while (replies.hasRemaining()) settle(Reply.from(replies))
    }

    private fun settle(reply: Reply) {
        val settled = running.remove(reply.token) ?: return close(reply.handle)
        reportingFailure { settled(reply) }
        Threads.release()
    }

    /** A larger batch would delay its first request. */
    private const val MOST_BATCH_BYTES = 1 shl 20
}

/** Runs the call and reads its response. Cancelling the coroutine cancels the call. */
internal suspend inline fun <T> Request.await(answer: Reply.() -> T): T = reply().read(answer)

/** Runs a call whose response says nothing. */
internal suspend fun Request.done() = reply().throwFailure()

/** Runs a call that releases something, and [then] if it succeeds. A cancelled coroutine stops waiting, but both still happen. */
internal suspend fun Request.released(then: () -> Unit = {}) = suspendCancellableCoroutine<Reply> { continuation ->
    Calls.start(this) { reply ->
        if (!reply.failed) then()
        continuation.resumeElsewhere { resume(reply) }
    }
}.throwFailure()

@OptIn(ExperimentalCoroutinesApi::class)
private suspend fun Request.reply(): Reply = suspendCancellableCoroutine { continuation ->
    val token = Calls.start(this) { reply ->
        continuation.resumeElsewhere { resume(reply) { Calls.close(reply.handle) } }
    }
    continuation.invokeOnCancellation { Calls.cancel(token) }
}

/**
 * Runs [resume] so that the coroutine does not continue on the thread of the replies. One without a dispatcher would, as in
 * `suspend fun main`. If it blocked there, no call would end and no holder would learn of a loss.
 */
private inline fun <T> CancellableContinuation<T>.resumeElsewhere(crossinline resume: CancellableContinuation<T>.() -> Unit) {
    val dispatcher = context[ContinuationInterceptor] as? CoroutineDispatcher
    if (dispatcher?.isDispatchNeeded(context) == true) resume() else Callbacks.coroutineContext.dispatch(context) { resume() }
}

/** Runs a method that sends nothing, on this thread. */
internal inline fun <T> Request.now(answer: Reply.() -> T): T = readBlock(runMethod(blockOf(listOf(called()))), Reply::from).read(answer)
