package io.keystead.internal

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.ExperimentalCoroutinesApi
import kotlinx.coroutines.asCoroutineDispatcher

/**
 * Completes futures, and runs listeners and health checks. They may block, so Java's common pool is too small: it has one thread on two
 * cores. The threads of `Dispatchers.IO` never all end.
 */
internal object Callbacks : CoroutineScope {
    private const val MOST_THREADS = 256

    @OptIn(ExperimentalCoroutinesApi::class)
    override val coroutineContext = Threads.callbacks.asCoroutineDispatcher().limitedParallelism(MOST_THREADS)
}
