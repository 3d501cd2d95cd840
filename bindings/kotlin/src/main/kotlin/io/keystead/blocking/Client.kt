package io.keystead.blocking

import io.keystead.Bytes
import io.keystead.Check
import io.keystead.Condition
import io.keystead.ConnectionStatus
import io.keystead.Cron
import io.keystead.DeleteResult
import io.keystead.Endpoint
import io.keystead.Header
import io.keystead.KeyValue
import io.keystead.Keys
import io.keystead.LockQueue
import io.keystead.PutResult
import io.keystead.RangeOptions
import io.keystead.RangeResult
import io.keystead.ResolveOptions
import io.keystead.ServiceStatus
import io.keystead.TxnResult
import io.keystead.async.ClientOptions
import io.keystead.async.ConfigParser
import io.keystead.async.Delete
import io.keystead.async.JobStatus
import io.keystead.async.LiveConfig
import io.keystead.async.Owner
import io.keystead.async.Put
import io.keystead.async.Resolver
import io.keystead.async.ScanOptions
import io.keystead.async.Txn
import java.time.Duration
import java.util.function.Consumer
import java.util.function.Function
import kotlin.time.toKotlinDuration

/**
 * The client for Java code that waits for each result, on platform threads or virtual threads. It has keys, configurations, locks,
 * elections, jobs and the registry; [async] has the rest. Functions that are passed to a method run on the calling thread, except those of
 * a [Check], a [Candidacy] and a [LiveConfig].
 *
 * Failures are unchecked [io.keystead.KeysteadException]s. An interrupt cancels the call, which fails with
 * [io.keystead.ErrorKind.INTERRUPTED], and the thread stays interrupted.
 *
 * ```java
 * try (var client = new Client("http://127.0.0.1:2379"); var guard = client.lock("locks/report").lock()) {
 *     guard.put("report", "written by the lock holder");
 * }
 * ```
 */
public class Client(private val client: io.keystead.Client) : AutoCloseable {
    /** A client of these endpoints, such as `http://10.0.0.1:2379`. */
    public constructor(vararg endpoints: String) : this(endpoints.asList(), {})

    /** A client of these endpoints with options, such as `options -> options.setUser("worker")`. */
    public constructor(endpoints: List<String>, options: Consumer<ClientOptions>) :
        this(io.keystead.Client(endpoints, ClientOptions().also(options::accept)))

    /** The same client with futures, and with every method. Closing either closes both. */
    public fun async(): io.keystead.async.Client = io.keystead.async.Client(client)

    /** The same client for Kotlin's coroutines. Closing either closes both. */
    public fun suspending(): io.keystead.Client = client

    /** Reads a key. Null if it does not exist. */
    public fun get(key: Bytes): KeyValue? = reading { client.get(key) }

    /** Reads a key. Null if it does not exist. */
    public fun get(key: String): KeyValue? = get(Bytes(key))

    /** Reads a range of keys, all at one revision. */
    @JvmOverloads
    public fun range(keys: Keys, options: Consumer<RangeOptions> = Consumer {}): RangeResult =
        reading { client.range(keys, options::accept) }

    /** Reads a range of any size in pages, all at one revision, and passes each key to [each]. */
    @JvmOverloads
    public fun scan(keys: Keys, options: Consumer<ScanOptions> = Consumer {}, each: Consumer<KeyValue>): Unit =
        reading { ScanOptions().also(options::accept).scan(client, keys).collect { each.accept(it) } }

    /** Writes a key. */
    public fun put(key: String, value: String): PutResult = put(Put(key, value))

    /** Writes a key. */
    public fun put(key: Bytes, value: Bytes): PutResult = put(Put(key, value))

    /** Writes a key if [condition] holds. Throws [io.keystead.CompareFailedException] if it does not. */
    @JvmOverloads
    public fun put(put: Put, condition: Condition = Condition.None): PutResult = blocking { put.run(client, condition) }

    /** Deletes a key. */
    public fun delete(key: String): DeleteResult = delete(Keys.one(key))

    /** Deletes keys. */
    public fun delete(keys: Keys): DeleteResult = delete(Delete(keys))

    /** Deletes keys. A [condition] needs a single key. Throws [io.keystead.CompareFailedException] if it does not hold. */
    @JvmOverloads
    public fun delete(delete: Delete, condition: Condition = Condition.None): DeleteResult = blocking { delete.run(client, condition) }

    /**
     * Runs a transaction.
     *
     * @param once sends it again until its result is known or the deadline passes, and still applies it only once
     */
    @JvmOverloads
    public fun txn(txn: Txn, once: Boolean = false): TxnResult = blocking { client.txn(once, txn::build) }

    /**
     * Writes what [change] makes of a key, or deletes it if that is null. If another client changed the key meanwhile, [change] runs again.
     * It gets null if the key does not exist.
     */
    public fun update(key: Bytes, change: Function<KeyValue?, Bytes?>): Header = blocking { client.update(key) { change.apply(it) } }

    /** Changes a key, as the method above. */
    public fun update(key: String, change: Function<KeyValue?, String?>): Header = update(Bytes(key)) { change.apply(it)?.let(::Bytes) }

    /** Like [update], but returns the result of [change] that was written, such as the next number of a counter. */
    public fun updateAndGet(key: Bytes, change: Function<KeyValue?, Bytes?>): Bytes? =
        blocking { client.updateAndGet(key) { change.apply(it) } }

    /** Changes a key and returns its new value, as the method above. */
    public fun updateAndGet(key: String, change: Function<KeyValue?, String?>): String? =
        blocking { client.updateAndGet(key) { change.apply(it) } }

    /**
     * Follows one key as a typed value. [parser] runs once for each new value.
     *
     * @param fallback the value to use until the key has a valid one. Without it, the call fails if the key does not exist, its value is
     * invalid, or the client starts offline.
     * @param onChange runs on a thread of the library whenever a new value has replaced the first or a later one
     */
    @JvmOverloads
    public fun <T : Any> config(
        key: String,
        parser: ConfigParser<T>,
        fallback: T? = null,
        onChange: Consumer<in T> = Consumer {},
    ): LiveConfig<T> = reading { LiveConfig(client.config(key, fallback, onChange::accept, parser::parse)) }

    /** A lock by name. Sends no request. */
    @JvmOverloads
    public fun lock(name: String, owner: Owner = Owner.SHARED): Lock = Lock(client.lock(name, owner.session, owner.ttl))

    /** Takes a lock if it is free. Null otherwise. */
    @JvmOverloads
    public fun tryLock(name: String, owner: Owner = Owner.SHARED): Guard? = lock(name, owner).tryLock()

    /** Lists the held locks whose names begin with [prefix], with the clients that hold them and wait for them. */
    @JvmOverloads
    public fun locks(prefix: String = ""): List<LockQueue> = reading { client.locks(prefix) }

    /**
     * A job by name, which runs once for each scheduled time of [cron]. Sends no request.
     *
     * @param retry runs a scheduled time again if its run failed or died
     */
    @JvmOverloads
    public fun job(name: String, cron: Cron, retry: Boolean = false): PeriodicJob = PeriodicJob(client.job(name, cron, retry))

    /**
     * A job by name, which runs once in each period. Sends no request.
     *
     * @param every the length of a period, at least a second
     * @param retry runs it again in the same period if the last run failed or died
     */
    @JvmOverloads
    public fun job(name: String, every: Duration, retry: Boolean = false): PeriodicJob =
        PeriodicJob(client.job(name, every.toKotlinDuration(), retry))

    /** Lists the jobs whose names begin with [prefix], with their last runs. */
    @JvmOverloads
    public fun jobs(prefix: String = ""): List<JobStatus> = reading { client.jobs(prefix).map(::JobStatus) }

    /** A reader-writer lock by name. Sends no request. */
    @JvmOverloads
    public fun rwLock(name: String, owner: Owner = Owner.SHARED): RwLock = RwLock(client.rwLock(name, owner.session, owner.ttl))

    /** A semaphore by name. All clients must name the same number of permits. Sends no request. */
    @JvmOverloads
    public fun semaphore(name: String, permits: Int, owner: Owner = Owner.SHARED): Semaphore =
        Semaphore(client.semaphore(name, permits, owner.session, owner.ttl))

    /** An election by name. Sends no request. */
    @JvmOverloads
    public fun election(name: String, owner: Owner = Owner.SHARED): Election = Election(client.election(name, owner.session, owner.ttl))

    /** Registers an endpoint of a service, which stays registered for 10 seconds after this process has died. */
    public fun register(service: String, endpoint: Endpoint): Registration = blocking { Registration(client.register(service, endpoint)) }

    /** Registers an endpoint of a service, which stays registered for [ttl] after this process has died. */
    public fun register(service: String, endpoint: Endpoint, ttl: Duration): Registration =
        blocking { Registration(client.register(service, endpoint, ttl.toKotlinDuration())) }

    /** Registers an endpoint for as long as [check] passes. Waits for its first run, which decides the first state. */
    public fun register(service: String, endpoint: Endpoint, check: Check): Registration =
        blocking { Registration(client.register(service, endpoint, check)) }

    /** Registers an endpoint with a check, as the method above. It stays registered for [ttl] after this process has died. */
    public fun register(service: String, endpoint: Endpoint, check: Check, ttl: Duration): Registration =
        blocking { Registration(client.register(service, endpoint, check, ttl.toKotlinDuration())) }

    /** Follows the healthy endpoints of a service and of the services below it. Reading them costs no request. */
    public fun resolve(service: String): Resolver = resolve(service) {}

    /** Follows the healthy endpoints of a service, with options such as `options -> options.setExact(true)`. */
    public fun resolve(service: String, options: Consumer<ResolveOptions>): Resolver =
        reading { Resolver(client.resolve(service, options::accept)) }

    /** Lists the services whose names begin with [prefix], with their healthy and their failing endpoints. */
    @JvmOverloads
    public fun services(prefix: String = ""): List<ServiceStatus> = reading { client.services(prefix) }

    /** The same client, limited to the keys that start with [prefix]. Closing either closes both. */
    public fun namespace(prefix: String): Client = Client(client.namespace(prefix))

    /** The same client with other call options; null keeps one. Closing either closes both. */
    @JvmOverloads
    public fun withOptions(deadline: Duration?, requiresLeader: Boolean? = null): Client =
        Client(client.withOptions(deadline?.toKotlinDuration(), requiresLeader))

    /**
     * Checks that the cluster serves this client now, for a readiness probe: one authenticated request that needs a quorum, but no
     * permission. Fails with the cause after [timeout] at most.
     */
    public fun ready(timeout: Duration): Unit = reading { client.ready(timeout.toKotlinDuration()) }

    /** What the client last knew of the cluster, with counts for metrics. It never waits. */
    public fun connectionStatus(): ConnectionStatus = client.connectionStatus()

    /** Closes the client, and ends its sessions, which takes a second at most. Later calls fail. Closing it again does nothing. */
    override fun close(): Unit = client.close()

    override fun toString(): String = client.toString()
}
