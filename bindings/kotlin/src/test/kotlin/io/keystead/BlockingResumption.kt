package io.keystead

import io.keystead.internal.Calls
import io.keystead.internal.Request
import java.util.concurrent.CountDownLatch
import java.util.concurrent.TimeUnit.SECONDS
import kotlin.coroutines.AbstractCoroutineContextElement
import kotlin.coroutines.Continuation
import kotlin.coroutines.ContinuationInterceptor

/**
 * Takes the place of a dispatcher, so that a coroutine continues on the thread that resumes it, as `suspend fun main` does. On a thread of
 * the library it first blocks until another call has ended.
 */
object BlockingResumption : AbstractCoroutineContextElement(ContinuationInterceptor), ContinuationInterceptor {
    override fun <T> interceptContinuation(continuation: Continuation<T>) = Continuation<T>(continuation.context) { result ->
        val thread = Thread.currentThread().name
        val stalls = thread.startsWith("keystead") && !anotherCallEnds()
        continuation.resumeWith(if (stalls) Result.failure(AssertionError("no call ends while $thread is blocked")) else result)
    }

    /** The call has no client, so it fails without a server. */
    private fun anotherCallEnds(): Boolean {
        val ended = CountDownLatch(1)
        Calls.start(Request("Client.leases").long(0)) { ended.countDown() }
        return ended.await(60, SECONDS)
    }
}
