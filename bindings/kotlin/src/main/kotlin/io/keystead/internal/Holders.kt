package io.keystead.internal

import io.keystead.ErrorKind
import io.keystead.Guard
import io.keystead.KeysteadException
import kotlinx.coroutines.ExperimentalCoroutinesApi
import kotlinx.coroutines.Job
import java.lang.ref.WeakReference
import java.util.Collections
import java.util.WeakHashMap

/** The locks that one client holds, to tell a holder that waits for itself. A caller is a coroutine's `Job` or a blocked `Thread`. */
internal class Holders {
    /** Only its guard refers to a claim, so an entry goes when the guard does. */
    private val guards = Collections.synchronizedMap(WeakHashMap<Claim, WeakReference<Guard>>())

    /** The guards of reader-writer locks, of which one name can have many. */
    private val shared = Collections.newSetFromMap(WeakHashMap<Guard, Boolean>())

    /** The lock [name] was taken by [taker]. Claims of one name are equal. */
    data class Claim(val name: String) {
        var taker: Any? = null
    }

    fun add(name: String, guard: Guard, caller: Any?) {
        val claim = Claim(name).apply { taker = caller }
        guard.claim = claim
        synchronized(guards) {
            // A put alone would keep the earlier claim as the key.
            guards.remove(claim)
            guards[claim] = WeakReference(guard)
        }
    }

    fun addShared(name: String, guard: Guard, caller: Any?) {
        guard.claim = Claim(name).apply { taker = caller }
        synchronized(shared) { shared += guard }
    }

    /** The guard of this lock that [caller] took, or in whose block it runs. */
    fun guardOf(name: String, caller: Any?): Guard? = guards[Claim(name)]?.get()?.takeIf { it.isHeldBy(caller) }

    /** Like [guardOf], for a reader-writer lock. */
    fun sharedGuardOf(name: String, caller: Any?): Guard? = synchronized(shared) {
        shared.removeIf { it.released }
        shared.find { it.claim?.name == name && it.isHeldBy(caller) }
    }

    @OptIn(ExperimentalCoroutinesApi::class)
    private fun Guard.isHeldBy(caller: Any?) =
        caller != null && (caller === claim?.taker || block in generateSequence(caller) { (it as? Job)?.parent }) && held
}

/**
 * Reports that [caller] is about to wait at [place] for its own guard. Fails if the guard is released only after that wait. Otherwise
 * warns, because the application may have passed the guard on.
 */
internal fun Guard.reportWaitOf(caller: Any?, place: Place) {
    val held = "The caller already holds ${place.what}, which it acquired at ${this.place.caller}. Locks are not reentrant"
    if (caller === block) throw KeysteadException(ErrorKind.FAILED_PRECONDITION, "$held.", code = 9)
    Log.warn("$held: this call waits until that guard is released.", place)
}
