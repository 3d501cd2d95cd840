package io.keystead.internal

import io.keystead.ErrorKind
import io.keystead.KeysteadException
import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.flow.FlowCollector
import kotlinx.coroutines.flow.StateFlow
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.withContext
import java.lang.ref.Reference

/**
 * A [view] of the state of a native object. The flow and its collectors keep that object open, even if the application has no other
 * reference to it.
 *
 * @param end why the object has ended in a state, if it has. Collectors then get that exception.
 * @param hasView whether a state can be viewed. Collectors wait for one that can.
 */
internal class Followed<S, T>(
    private val handle: Handle,
    private val states: StateFlow<S>,
    private val end: (S) -> KeysteadException? = { null },
    private val hasView: (S) -> Boolean = { true },
    private val view: (S) -> T,
) : StateFlow<T> {
    override val value: T get() = view(states.value)

    override val replayCache: List<T> get() = listOf(states.value).filter(hasView).map(view)

    override suspend fun collect(collector: FlowCollector<T>): Nothing {
        var last: Any? = this
        try {
            currentCoroutineContext().ensureActive()
            while (true) {
                val state = states.value
                if (hasView(state)) {
                    val next = view(state)
                    if (next != last) collector.emit(next)
                    last = next
                }
                end(state)?.let { throw if (it.kind == ErrorKind.CLOSED) SourceClosed(it) else it }
                // A collector without a dispatcher would otherwise run inside the update, and could block it and all other collectors.
                withContext(Workers) { states.first { it != state } }
            }
        } finally {
            Reference.reachabilityFence(handle)
        }
    }
}

/** Ends the collector of an object that the application has closed. A `StateFlow` cannot complete, and this fails no parent coroutine. */
internal class SourceClosed(why: KeysteadException) : CancellationException(why.message)
