package io.keystead.internal

import kotlinx.coroutines.CoroutineDispatcher
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.ExperimentalCoroutinesApi
import kotlinx.coroutines.asCoroutineDispatcher
import kotlinx.coroutines.isActive
import kotlin.coroutines.CoroutineContext

private const val MAX_THREADS = 256

/**
 * Completes futures, and runs listeners and health checks. They may block, so Java's common pool is too small: it has one thread on two
 * cores. The threads of `Dispatchers.IO` never all end.
 */
internal object Callbacks : CoroutineScope {
    override val coroutineContext = threadPool()
}

/** Resumes the coroutines that cancel work after a loss. They have threads of their own, so they never wait behind [Callbacks]. */
internal object LossSignals : CoroutineDispatcher() {
    private val threads = threadPool()

    /** A wait that was cancelled only has to end, so a block without a loss wakes no thread. */
    override fun isDispatchNeeded(context: CoroutineContext) = context.isActive

    override fun dispatch(context: CoroutineContext, block: Runnable) = threads.dispatch(context, block)
}

@OptIn(ExperimentalCoroutinesApi::class)
private fun threadPool() = Threads.callbacks.asCoroutineDispatcher().limitedParallelism(MAX_THREADS)
