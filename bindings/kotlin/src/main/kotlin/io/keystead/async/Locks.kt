package io.keystead.async

import java.time.Duration
import java.util.concurrent.CompletableFuture
import java.util.concurrent.CompletionStage
import java.util.function.Function

/** A lock by name. Go's `concurrency.Mutex` uses the same locks. */
public class Lock internal constructor(private val lock: io.keystead.Lock) {
    /** The lock's name. */
    public val name: String get() = lock.name

    private val what get() = "the lock \"$name\""

    /**
     * Waits for the lock and takes it. Cancelling the future leaves the queue; a `get` that times out does not.
     *
     * @param timeout how long to wait; zero tries once. After it the future fails with [io.keystead.LockTimeoutException].
     */
    @JvmOverloads
    public fun lock(timeout: Duration? = null): CompletableFuture<Guard> = acquiring(what) { Guard(lock.lock(timeout.limit())) }

    /** Takes the lock if it is free. The result is null otherwise. */
    public fun tryLock(): CompletableFuture<Guard?> = acquiring(what) { lock.tryLock()?.let(::Guard) }

    /** Runs [body] with the lock, as [Guard.hold] does. */
    @JvmOverloads
    public fun <T> withLock(timeout: Duration? = null, body: Function<Guard, CompletionStage<T>>): CompletableFuture<T> =
        future { lock.lock(timeout.limit()).let { it.holdFor { body.apply(Guard(it)) } } }
}

/** A reader-writer lock by name. Use [Guard.hold] to run a function with it. */
public class RwLock internal constructor(private val lock: io.keystead.RwLock) {
    /** The lock's name. */
    public val name: String get() = lock.name

    private val what get() = "the lock \"$name\""

    /** Waits for the lock and takes it for reading, which other readers may do at the same time. [timeout] is that of [Lock.lock]. */
    @JvmOverloads
    public fun read(timeout: Duration? = null): CompletableFuture<Guard> = acquiring(what) { Guard(lock.read(timeout.limit())) }

    /** Takes the lock for reading if no writer holds it. The result is null otherwise. */
    public fun tryRead(): CompletableFuture<Guard?> = acquiring(what) { lock.tryRead()?.let(::Guard) }

    /** Waits for the lock and takes it for writing. [timeout] is that of [Lock.lock]. */
    @JvmOverloads
    public fun write(timeout: Duration? = null): CompletableFuture<Guard> = acquiring(what) { Guard(lock.write(timeout.limit())) }

    /** Takes the lock for writing if it is free. The result is null otherwise. */
    public fun tryWrite(): CompletableFuture<Guard?> = acquiring(what) { lock.tryWrite()?.let(::Guard) }
}

/** A semaphore by name. */
public class Semaphore internal constructor(private val semaphore: io.keystead.Semaphore) {
    /** The semaphore's name. */
    public val name: String get() = semaphore.name

    private val what get() = "a permit of \"$name\""

    /** How many clients can hold it at the same time. */
    public val permits: Int get() = semaphore.permits

    /** Waits for a permit and takes it. [timeout] is that of [Lock.lock]. */
    @JvmOverloads
    public fun acquire(timeout: Duration? = null): CompletableFuture<Guard> = acquiring(what) { Guard(semaphore.acquire(timeout.limit())) }

    /** Takes a permit if one is free. The result is null otherwise. */
    public fun tryAcquire(): CompletableFuture<Guard?> = acquiring(what) { semaphore.tryAcquire()?.let(::Guard) }

    /** Runs [body] with a permit, as [Guard.hold] does. */
    @JvmOverloads
    public fun <T> withPermit(timeout: Duration? = null, body: Function<Guard, CompletionStage<T>>): CompletableFuture<T> =
        future { semaphore.acquire(timeout.limit()).let { it.holdFor { body.apply(Guard(it)) } } }
}
