package io.keystead.internal

import io.keystead.KeysteadException
import java.lang.ref.PhantomReference
import java.lang.ref.ReferenceQueue
import java.util.concurrent.ConcurrentHashMap

/**
 * The handle of a native object. It is closed once: by [close], or after the garbage collector found it unreachable.
 *
 * [what] names the object for the message of a call after that. `unreachable` runs in the second case, and must not refer to the owner.
 */
internal class Handle(val number: Long, private val what: String, unreachable: () -> Unit = {}) : AutoCloseable {
    private val calls = RunningCall(this, number, unreachable).also(OPEN::add)

    val isClosed: Boolean get() = calls.closed

    /** The handle, for a request. Throws if it was closed. */
    fun get(): Long = if (isClosed) throw KeysteadException.closed(what) else number

    /** Starts a call that ends with the handle; its reply may then never come. Returns false if the handle is closed. */
    fun start(request: Request, settled: (Reply) -> Unit): Boolean = calls.unlessClosed { Calls.start(request, settled) }

    /**
     * Starts the call that [next] returns, gives it the reply, and so on, until it returns null or the handle is closed. The rules of
     * [Calls.startInOrder] apply, so the application sees the resulting state only through [Followed].
     */
    fun follow(next: (Reply?) -> Request?) = calls.follow(next, null)

    override fun close() {
        if (OPEN.remove(calls)) calls.close()
    }

    /** Ends a running call with the handle. Neither it nor the call may refer to the handle's owner, which would stay reachable. */
    private class RunningCall(owner: Handle, private val handle: Long, val unreachable: () -> Unit) :
        PhantomReference<Handle>(owner, UNREACHABLE) {
        private var running = 0L

        @Volatile
        var closed = false
            private set

        fun follow(next: (Reply?) -> Request?, last: Reply?) {
            next(last)?.let { request -> unlessClosed { Calls.startInOrder(request) { follow(next, it) } } }
        }

        fun unlessClosed(start: () -> Long): Boolean = synchronized(this) {
            if (!closed) running = start()
            !closed
        }

        fun close() {
            synchronized(this) {
                closed = true
                Calls.cancel(running)
            }
            Calls.close(handle)
        }
    }

    /** The thread of a `java.lang.ref.Cleaner` cannot be stopped, and would keep the class loader while a handle is open. */
    companion object {
        private val OPEN = ConcurrentHashMap.newKeySet<RunningCall>()
        private val UNREACHABLE = ReferenceQueue<Handle>()

        /** Blocks until a handle is unreachable and closes it, or until [wakeCleaner]. */
        fun closeUnreachable() {
            val calls = UNREACHABLE.remove() as? RunningCall ?: return
            if (!OPEN.remove(calls)) return
            try {
                calls.unreachable()
            } finally {
                calls.close()
            }
        }

        fun wakeCleaner() {
            PhantomReference<Handle>(null, UNREACHABLE).enqueue()
        }
    }
}
