package io.keystead.async

import io.keystead.Bytes
import io.keystead.Check
import io.keystead.Condition
import io.keystead.ConnectionStatus
import io.keystead.Cron
import io.keystead.DeleteResult
import io.keystead.Endpoint
import io.keystead.Header
import io.keystead.Isolation
import io.keystead.KeyValue
import io.keystead.Keys
import io.keystead.LeaseId
import io.keystead.LockQueue
import io.keystead.PutResult
import io.keystead.RangeOptions
import io.keystead.RangeResult
import io.keystead.ResolveOptions
import io.keystead.Revision
import io.keystead.ServiceStatus
import io.keystead.TxnResult
import io.keystead.WatchEvent
import io.keystead.WatchOptions
import kotlinx.coroutines.future.await
import java.time.Duration
import java.util.concurrent.CompletableFuture
import java.util.concurrent.CompletionStage
import java.util.function.Consumer
import java.util.function.Function
import kotlin.time.toJavaDuration
import kotlin.time.toKotlinDuration

/**
 * The client for Java. It has the methods of [io.keystead.Client], but calls return a [CompletableFuture], revisions and leases are `long`,
 * and durations those of `java.time`.
 *
 * Cancelling a future cancels its call; a write may have been applied by then. Futures complete and listeners run on up to 256 threads,
 * and may block. What Kotlin returns as a `Flow` goes to a listener here: the future completes at the end, and cancelling it ends the flow.
 * An exception of a listener is logged, and the listener gets the next event. Only that of [scan] fails the future instead.
 *
 * ```java
 * try (var client = new Client("http://127.0.0.1:2379")) {
 *     var guard = client.lock("locks/report").lock().get();
 *     guard.put("report", "written by the lock holder").get();
 *     guard.unlock().get();
 * }
 * ```
 */
public class Client(internal val client: io.keystead.Client) : AutoCloseable {
    /** The endpoints that the client was created with. */
    public val endpoints: List<String> get() = client.endpoints

    /** How long a call may take. */
    public val deadline: Duration get() = client.deadline.toJavaDuration()

    /** A client of these endpoints, such as `http://10.0.0.1:2379`. */
    public constructor(vararg endpoints: String) : this(endpoints.asList(), {})

    /** A client of these endpoints with options, such as `options -> options.setUser("worker")`. */
    public constructor(endpoints: List<String>, options: Consumer<ClientOptions>) :
        this(io.keystead.Client(endpoints, ClientOptions().also(options::accept)))

    /** Reads a key. The result is null if it does not exist. */
    public fun get(key: Bytes): CompletableFuture<KeyValue?> = future { client.get(key) }

    /** Reads a key. The result is null if it does not exist. */
    public fun get(key: String): CompletableFuture<KeyValue?> = get(Bytes(key))

    /** Reads a range of keys, all at one revision. */
    @JvmOverloads
    public fun range(keys: Keys, options: Consumer<RangeOptions> = Consumer {}): CompletableFuture<RangeResult> =
        future { client.range(keys, options::accept) }

    /** Reads a range of any size in pages, all at one revision. */
    @JvmOverloads
    public fun scan(keys: Keys, options: Consumer<ScanOptions> = Consumer {}, listener: Consumer<KeyValue>): CompletableFuture<Void?> =
        ScanOptions().also(options::accept).scan(client, keys).let { kvs -> dispatched { kvs.collect { listener.accept(it) } } }

    /** Writes a key. */
    public fun put(key: String, value: String): CompletableFuture<PutResult> = put(Put(key, value))

    /** Writes a key. */
    public fun put(key: Bytes, value: Bytes): CompletableFuture<PutResult> = put(Put(key, value))

    /** Writes a key if [condition] holds. Fails with [io.keystead.CompareFailedException] if it does not. */
    @JvmOverloads
    public fun put(put: Put, condition: Condition = Condition.None): CompletableFuture<PutResult> = future { put.run(client, condition) }

    /** Deletes a key. */
    public fun delete(key: String): CompletableFuture<DeleteResult> = delete(Keys.one(key))

    /** Deletes keys. */
    public fun delete(keys: Keys): CompletableFuture<DeleteResult> = delete(Delete(keys))

    /** Deletes keys. A [condition] needs a single key. Fails with [io.keystead.CompareFailedException] if it does not hold. */
    @JvmOverloads
    public fun delete(delete: Delete, condition: Condition = Condition.None): CompletableFuture<DeleteResult> =
        future { delete.run(client, condition) }

    /**
     * Runs a transaction.
     *
     * @param once sends it again until its result is known or the deadline passes, and still applies it only once
     */
    @JvmOverloads
    public fun txn(txn: Txn, once: Boolean = false): CompletableFuture<TxnResult> = future { client.txn(once, txn::build) }

    /**
     * Writes what [change] makes of a key, or deletes it if that is null. If another client changed the key meanwhile, [change] runs again.
     * It gets null if the key does not exist.
     */
    public fun update(key: Bytes, change: Function<KeyValue?, Bytes?>): CompletableFuture<Header> =
        future { client.update(key) { change.apply(it) } }

    /** Changes a key, as the method above. */
    public fun update(key: String, change: Function<KeyValue?, String?>): CompletableFuture<Header> =
        update(Bytes(key)) { change.apply(it)?.let(::Bytes) }

    /** Like [update], but returns the result of [change] that was written, such as the next number of a counter. */
    public fun updateAndGet(key: Bytes, change: Function<KeyValue?, Bytes?>): CompletableFuture<Bytes?> =
        future { client.updateAndGet(key) { change.apply(it) } }

    /** Changes a key and returns its new value, as the method above. */
    public fun updateAndGet(key: String, change: Function<KeyValue?, String?>): CompletableFuture<String?> =
        future { client.updateAndGet(key) { change.apply(it) } }

    /**
     * Runs [body] as if no other client were there. Its writes are committed together when its future completes; if a key that it read has
     * changed by then, it runs again. It must have no other effects.
     */
    @JvmOverloads
    public fun <T> stm(isolation: Isolation = Isolation.SERIALIZABLE_SNAPSHOT, body: Function<Stm, CompletionStage<T>>): CompletableFuture<T> =
        future { client.stm(isolation) { body.apply(Stm(this)).await() } }

    /** Removes the history before a revision. With [physical], the future completes when the space is free. */
    @JvmOverloads
    public fun compact(revision: Long, physical: Boolean = false): CompletableFuture<Header> =
        future { client.compact(Revision(revision), physical) }

    /** Watches keys. The watch has started when the future completes. */
    @JvmOverloads
    public fun openWatch(keys: Keys, options: Consumer<WatchOptions> = Consumer {}): CompletableFuture<Watch> =
        acquiring("a watch") { Watch(client.openWatch(keys, options::accept)) }

    /**
     * Watches keys until the future is cancelled. No change is lost or repeated, and every gap is an event.
     *
     * Use [openWatch] if something depends on when the watch starts.
     */
    @JvmOverloads
    public fun watch(keys: Keys, options: Consumer<WatchOptions> = Consumer {}, listener: Consumer<WatchEvent>): CompletableFuture<Void?> =
        client.watch(keys, options::accept).each(listener)

    /** Copies keys into this process and keeps the copy up to date. The keys may have [mostBytes], 256 MiB by default. */
    @JvmOverloads
    public fun cache(keys: Keys, mostBytes: Long = 0): CompletableFuture<Cache> =
        acquiring("a cache") { Cache(client.cache(keys, mostBytes)) }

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
    ): CompletableFuture<LiveConfig<T>> =
        acquiring("a configuration") { LiveConfig(client.config(key, fallback, onChange::accept, parser::parse)) }

    /** Grants a lease of 10 seconds and keeps it alive until the session is closed. */
    public fun session(): CompletableFuture<Session> = acquiring("a session") { Session(client.session()) }

    /** Grants a lease and keeps it alive until the session is closed. */
    public fun session(ttl: Duration): CompletableFuture<Session> =
        acquiring("a session") { Session(client.session(ttl.toKotlinDuration())) }

    /** Grants a lease that ends after [ttl], unless it is kept alive. */
    public fun lease(ttl: Duration): CompletableFuture<Lease> = future { Lease(client.lease(ttl.toKotlinDuration())) }

    /** Grants a lease with this [id]. Fails with [io.keystead.ErrorKind.FAILED_PRECONDITION] if it exists. */
    public fun lease(ttl: Duration, id: Long): CompletableFuture<Lease> =
        future { Lease(client.lease(ttl.toKotlinDuration(), LeaseId(id))) }

    /** Renews a lease once, and returns its new TTL. Fails with [io.keystead.ErrorKind.LEASE_NOT_FOUND] if it has expired. */
    public fun keepAlive(lease: Long): CompletableFuture<Duration> = future { client.keepAlive(LeaseId(lease)).toJavaDuration() }

    /** Reads how long a lease lasts and, with [keys], which keys are attached to it. */
    @JvmOverloads
    public fun timeToLive(lease: Long, keys: Boolean = false): CompletableFuture<TimeToLive> =
        future { client.timeToLive(LeaseId(lease), keys).forJava() }

    /** Lists all leases. */
    public fun leases(): CompletableFuture<List<Long>> = future { client.leases().map { it.id } }

    /** A lock by name. Sends no request. */
    @JvmOverloads
    public fun lock(name: String, owner: Owner = Owner.SHARED): Lock = Lock(client.lock(name, owner.session, owner.ttl))

    /** Takes a lock if it is free. The result is null otherwise. */
    @JvmOverloads
    public fun tryLock(name: String, owner: Owner = Owner.SHARED): CompletableFuture<Guard?> = lock(name, owner).tryLock()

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
     * @param every the length of a period, at least a second. A period begins with a run.
     * @param retry runs it again in the same period if the last run failed or died
     */
    @JvmOverloads
    public fun job(name: String, every: Duration, retry: Boolean = false): PeriodicJob =
        PeriodicJob(client.job(name, every.toKotlinDuration(), retry))

    /** Lists the jobs whose names begin with [prefix], with their last runs. */
    @JvmOverloads
    public fun jobs(prefix: String = ""): CompletableFuture<List<JobStatus>> = future { client.jobs(prefix).map(::JobStatus) }

    /** A reader-writer lock by name. Sends no request. */
    @JvmOverloads
    public fun rwLock(name: String, owner: Owner = Owner.SHARED): RwLock = RwLock(client.rwLock(name, owner.session, owner.ttl))

    /** A semaphore by name. All clients must name the same number of permits. Sends no request. */
    @JvmOverloads
    public fun semaphore(name: String, permits: Int, owner: Owner = Owner.SHARED): Semaphore =
        Semaphore(client.semaphore(name, permits, owner.session, owner.ttl))

    /** A barrier by name. Sends no request. */
    public fun barrier(name: String): Barrier = Barrier(client.barrier(name))

    /** A queue by name. Sends no request. */
    public fun queue(name: String): Queue = Queue(client.queue(name))

    /** An election by name. Sends no request. */
    @JvmOverloads
    public fun election(name: String, owner: Owner = Owner.SHARED): Election = Election(client.election(name, owner.session, owner.ttl))

    /** Registers an endpoint of a service, which stays registered for 10 seconds after this process has died. */
    public fun register(service: String, endpoint: Endpoint): CompletableFuture<Registration> =
        acquiring("the registration of \"$service\"") { Registration(client.register(service, endpoint)) }

    /** Registers an endpoint of a service, which stays registered for [ttl] after this process has died. */
    public fun register(service: String, endpoint: Endpoint, ttl: Duration): CompletableFuture<Registration> =
        acquiring("the registration of \"$service\"") { Registration(client.register(service, endpoint, ttl.toKotlinDuration())) }

    /** Registers an endpoint for as long as [check] passes. The future completes after its first run, which decides the first state. */
    public fun register(service: String, endpoint: Endpoint, check: Check): CompletableFuture<Registration> =
        acquiring("the registration of \"$service\"") { Registration(client.register(service, endpoint, check)) }

    /** Registers an endpoint with a check, as the method above. It stays registered for [ttl] after this process has died. */
    public fun register(service: String, endpoint: Endpoint, check: Check, ttl: Duration): CompletableFuture<Registration> =
        acquiring("the registration of \"$service\"") { Registration(client.register(service, endpoint, check, ttl.toKotlinDuration())) }

    /** Follows the healthy endpoints of a service and of the services below it. */
    public fun resolve(service: String): CompletableFuture<Resolver> = resolve(service) {}

    /** Follows the healthy endpoints of a service, with options such as `options -> options.setExact(true)`. */
    public fun resolve(service: String, options: Consumer<ResolveOptions>): CompletableFuture<Resolver> =
        acquiring("the resolver of \"$service\"") { Resolver(client.resolve(service, options::accept)) }

    /** Status, defragmentation, alarms and snapshots. */
    public val maintenance: Maintenance get() = Maintenance(client.maintenance)

    /** The members of the cluster. */
    public val cluster: Cluster get() = Cluster(client.cluster)

    /** Users, roles and permissions. */
    public val auth: Auth get() = Auth(client.auth)

    /** A client of one endpoint only, with a connection of its own and otherwise the same options. */
    public fun at(endpoint: String): CompletableFuture<Client> = acquiring("a client") { Client(client.at(endpoint)) }

    /** The same client, limited to the keys that start with [prefix]. Closing either closes both. */
    public fun namespace(prefix: String): Client = Client(client.namespace(prefix))

    /** The same client with other call options; null keeps one. Closing either closes both. */
    @JvmOverloads
    public fun withOptions(deadline: Duration?, requiresLeader: Boolean? = null): Client =
        Client(client.withOptions(deadline?.toKotlinDuration(), requiresLeader))

    /** Whether the client was closed. */
    public val closed: Boolean get() = client.closed

    /**
     * Checks that the cluster serves this client now, for a readiness probe: one authenticated request that needs a quorum, but no
     * permission. Fails with the cause after [timeout] at most.
     */
    public fun ready(timeout: Duration): CompletableFuture<Void?> = done { client.ready(timeout.toKotlinDuration()) }

    /** What the client last knew of the cluster, with counts for metrics. It never waits. */
    public fun connectionStatus(): ConnectionStatus = client.connectionStatus()

    /** Closes the client, and ends its sessions, which takes a second at most. Later calls fail. Closing it again does nothing. */
    public fun shutdown(): CompletableFuture<Void?> = done { client.shutdown() }

    /** Closes the client like [shutdown], and blocks the thread until that is done. */
    override fun close(): Unit = client.close()

    override fun toString(): String = client.toString()

    // From here on, bindings/generate writes the code.

    /** Revokes a lease and deletes the keys that are attached to it. */
    public fun revoke(lease: Long): CompletableFuture<Header> = future { client.revoke(LeaseId(lease)) }

    /** Lists the held locks whose names begin with [prefix], with the clients that hold them and wait for them. */
    @JvmOverloads
    public fun locks(prefix: String = ""): CompletableFuture<List<LockQueue>> = future { client.locks(prefix) }

    /** Lists the services whose names begin with [prefix], with their healthy and their failing endpoints. */
    @JvmOverloads
    public fun services(prefix: String = ""): CompletableFuture<List<ServiceStatus>> = future { client.services(prefix) }

    /** Reads the members' client URLs from the cluster and uses them as endpoints from now on. */
    public fun syncEndpoints(): CompletableFuture<List<String>> = future { client.syncEndpoints() }
}
