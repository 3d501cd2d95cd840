package io.keystead.async

import io.keystead.internal.Abandonable
import io.keystead.internal.Log
import io.keystead.internal.Place
import java.util.concurrent.atomic.AtomicBoolean

/**
 * The future of a call that takes something for the application, such as a lock. An application may call `get` again after a timeout. So
 * the call continues, and this warns if its result arrives when no code waits for it.
 */
internal class Acquiring<T>(private val place: Place) : Abandonable<T>() {
    private val warned = AtomicBoolean()

    @Volatile
    private var arrived = false

    /** Completes the future. Returns false if the future was cancelled while the result arrived. */
    fun deliver(result: T): Boolean {
        if (!complete(result)) return false
        arrived = result != null
        warnIfAbandoned()
        return true
    }

    override fun onGiveUp() = warnIfAbandoned()

    private fun warnIfAbandoned() {
        if (!isAbandoned || !arrived || warned.getAndSet(true)) return
        Log.warn(
            "The client has taken ${place.what} after get() gave up waiting for it, and no code is using it. It was requested at " +
                "${place.caller}. A get() that times out does not end the call: cancel the future, or give the timeout to the call itself.",
            place,
        )
    }
}
