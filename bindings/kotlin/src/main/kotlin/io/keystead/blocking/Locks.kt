package io.keystead.blocking

import io.keystead.async.limit
import java.time.Duration
import java.util.function.Function

/** A lock by name. It is not reentrant. Go's `concurrency.Mutex` uses the same locks. */
public class Lock internal constructor(private val lock: io.keystead.Lock) {
    /** The lock's name. */
    public val name: String get() = lock.name

    /**
     * Waits for the lock and takes it. An interrupted thread leaves the queue.
     *
     * @param timeout how long to wait; zero tries once. After it this throws [io.keystead.LockTimeoutException].
     */
    @JvmOverloads
    public fun lock(timeout: Duration? = null): Guard = Guard(take(timeout))

    /** Takes the lock if it is free. Null otherwise. */
    public fun tryLock(): Guard? = blocking { lock.tryLockAs(Thread.currentThread()) }?.let(::Guard)

    /** Runs [body] with the lock and releases it. Throws [io.keystead.LockLostException] afterwards if it was lost meanwhile. */
    @JvmOverloads
    public fun <T> withLock(timeout: Duration? = null, body: Function<Guard, T>): T =
        Guard(take(timeout).apply { block = Thread.currentThread() }).use(body::apply)

    private fun take(timeout: Duration?) = blocking { lock.lockAs(Thread.currentThread(), timeout.limit()) }
}

/** A reader-writer lock by name. */
public class RwLock internal constructor(private val lock: io.keystead.RwLock) {
    /** The lock's name. */
    public val name: String get() = lock.name

    /** Waits for the lock and takes it for reading, which other readers may do at the same time. [timeout] is that of [Lock.lock]. */
    @JvmOverloads
    public fun read(timeout: Duration? = null): Guard = Guard(blocking { lock.readAs(Thread.currentThread(), timeout.limit()) })

    /** Takes the lock for reading if no writer holds it. Null otherwise. */
    public fun tryRead(): Guard? = blocking { lock.tryReadAs(Thread.currentThread()) }?.let(::Guard)

    /** Waits for the lock and takes it for writing. [timeout] is that of [Lock.lock]. */
    @JvmOverloads
    public fun write(timeout: Duration? = null): Guard = Guard(blocking { lock.writeAs(Thread.currentThread(), timeout.limit()) })

    /** Takes the lock for writing if it is free. Null otherwise. */
    public fun tryWrite(): Guard? = blocking { lock.tryWriteAs(Thread.currentThread()) }?.let(::Guard)
}

/** A semaphore by name. */
public class Semaphore internal constructor(private val semaphore: io.keystead.Semaphore) {
    /** The semaphore's name. */
    public val name: String get() = semaphore.name

    /** Waits for a permit and takes it. [timeout] is that of [Lock.lock]. */
    @JvmOverloads
    public fun acquire(timeout: Duration? = null): Guard = Guard(blocking { semaphore.acquire(timeout.limit()) })

    /** Takes a permit if one is free. Null otherwise. */
    public fun tryAcquire(): Guard? = blocking { semaphore.tryAcquire() }?.let(::Guard)
}
