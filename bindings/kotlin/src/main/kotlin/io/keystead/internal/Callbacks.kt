package io.keystead.internal

import kotlinx.coroutines.CoroutineDispatcher
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.ExperimentalCoroutinesApi
import kotlinx.coroutines.isActive
import kotlin.coroutines.CoroutineContext

private const val MAX_THREADS = 256

/**
 * Completes futures, and runs listeners and health checks. They may block, so Java's common pool is too small: it has one thread on two
 * cores. The threads of `Dispatchers.IO` never all end.
 */
internal object Callbacks : CoroutineScope {
    @OptIn(ExperimentalCoroutinesApi::class)
    override val coroutineContext = Workers.limitedParallelism(MAX_THREADS)
}

/** Resumes the coroutines that cancel work after a loss. The limit of [Callbacks] does not apply to them. */
internal object LossSignals : CoroutineDispatcher() {
    /** A wait that was cancelled only has to end, so a block without a loss wakes no thread. */
    override fun isDispatchNeeded(context: CoroutineContext) = context.isActive

    override fun dispatch(context: CoroutineContext, block: Runnable) = Workers.execute(block)
}
