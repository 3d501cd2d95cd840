package io.keystead.internal

import io.keystead.internal.uniffi.runMethod
import io.keystead.internal.uniffi.submitRequests
import io.keystead.internal.uniffi.waitForReplies
import kotlinx.coroutines.ExperimentalCoroutinesApi
import kotlinx.coroutines.suspendCancellableCoroutine
import java.nio.ByteBuffer
import java.util.concurrent.ConcurrentHashMap
import java.util.concurrent.ConcurrentLinkedQueue
import java.util.concurrent.atomic.AtomicBoolean
import java.util.concurrent.atomic.AtomicLong
import java.util.concurrent.locks.LockSupport
import kotlin.coroutines.resume

/**
 * The calls under way. Requests that come together cross to the native library together, and so do replies. One of the [Workers] at a time
 * takes the replies of the whole process.
 */
internal object Calls {
    private val tokens = AtomicLong()
    private val running = ConcurrentHashMap<Long, (Reply) -> Unit>()

    /** Requests with their tokens that no thread has submitted yet. */
    private val waiting = ConcurrentLinkedQueue<ByteBuffer>()
    private val submitting = AtomicBoolean()

    /** Starts a call and returns its token. [settled] gets the reply in a task of its own, so it may run code of the application. */
    fun start(request: Request, settled: (Reply) -> Unit): Long =
        enqueue(request) { reply -> awaitingMemory { Workers.execute { settled(reply) } } }.also { submitSoon() }

    /**
     * Like [start], for state that replies must update in their order. All later replies wait for [update], so it must not block, and
     * may resume only coroutines that are dispatched to [Workers].
     */
    fun startInOrder(request: Request, update: (Reply) -> Unit): Long = enqueue(request, update).also { submit() }

    private fun enqueue(request: Request, received: (Reply) -> Unit): Long {
        val token = tokens.incrementAndGet()
        Threads.retain()
        running[token] = received
        waiting.add(request.submitted(token))
        return token
    }

    /** Cancels a call. Its reply is dropped, and an object in it is closed. */
    fun cancel(token: Long) {
        running.remove(token) ?: return
        waiting.add(Request("cancel").submitted(token))
        submit()
        Threads.release()
    }

    /** Closes a native object. What it does ends in the background. */
    fun close(handle: Long) {
        if (handle == 0L) return
        waiting.add(Request("close").submitted(handle))
        submitSoon()
    }

    /** The requests that follow from one batch of replies are submitted together, which wakes the I/O thread only once. */
    private fun submitSoon() = if (Workers.hasBacklog) Workers.execute(::submit) else submit()

    /** The thread that finds [submitting] unset submits for all others. */
    private fun submit() {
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
    fun takeReplies() {
        val block = waitForReplies()
        awaitingMemory { ReplyBlock(block) }.use { replies ->
            while (true) {
                val reply = awaitingMemory { replies.next() } ?: break
                reportingFailure { settle(reply) }
            }
        }
    }

    private fun settle(reply: Reply) {
        val received = awaitingMemory { running.remove(reply.token) } ?: return close(reply.handle)
        try {
            received(reply)
        } finally {
            Threads.release()
        }
    }

    /** Retries a small allocation while the heap is full. Failing the call instead would need as much memory. */
    private inline fun <T> awaitingMemory(allocate: () -> T): T {
        while (true) {
            try {
                return allocate()
            } catch (_: OutOfMemoryError) {
                LockSupport.parkNanos(FULL_HEAP_PAUSE_NANOS)
            }
        }
    }

    /** Each attempt causes a full garbage collection. */
    private const val FULL_HEAP_PAUSE_NANOS = 100_000_000L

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
        continuation.resume(reply)
    }
}.throwFailure()

@OptIn(ExperimentalCoroutinesApi::class)
private suspend fun Request.reply(): Reply = suspendCancellableCoroutine { continuation ->
    val token = Calls.start(this) { reply -> continuation.resume(reply) { Calls.close(reply.handle) } }
    continuation.invokeOnCancellation { Calls.cancel(token) }
}

/** Runs a method that sends nothing, on this thread. */
internal inline fun <T> Request.now(answer: Reply.() -> T): T = replyNow().read(answer)

internal fun Request.replyNow(): Reply = ReplyBlock(runMethod(blockOf(listOf(called())))).use { checkNotNull(it.next()) }
