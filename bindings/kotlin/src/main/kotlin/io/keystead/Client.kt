package io.keystead

import io.keystead.internal.Connection
import io.keystead.internal.Handle
import io.keystead.internal.Reply
import io.keystead.internal.Request
import io.keystead.internal.Threads
import io.keystead.internal.await
import io.keystead.internal.now
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.flow
import kotlinx.coroutines.future.await
import java.util.concurrent.TimeUnit
import java.util.concurrent.TimeoutException
import kotlin.time.Duration
import kotlin.time.Duration.Companion.seconds

/**
 * A client of one cluster. It connects with its first call.
 *
 * Suspending functions run on any dispatcher and block no thread. Cancelling a coroutine cancels its call; a write may have been applied by
 * then. All objects of this package may be used from any thread.
 *
 * ```
 * Client("http://127.0.0.1:2379").use { client ->
 *     client.put("greeting", "hello")
 *     println(client.get("greeting")?.value)
 * }
 * ```
 */
public class Client private constructor(
    reply: Reply,
    internal val connection: Connection,
    /** The namespace that this view adds to that of its options. */
    internal val prefix: String,
) : AutoCloseable {
    private val handle = Handle(reply.handle, "client")

    /** The endpoints that the client was created with. */
    public val endpoints: List<String> = reply.list { text() }

    /** How long a call may take. */
    public val deadline: Duration = reply.duration()

    /** A client of these endpoints, such as `http://10.0.0.1:2379`. */
    public constructor(vararg endpoints: String, options: ClientOptions.() -> Unit = {}) :
        this(endpoints.asList(), ClientOptions().apply(options))

    internal constructor(endpoints: List<String>, options: ClientOptions) :
        this(Connection.open { options.request(endpoints).now { this } }, prefix = "")

    private constructor(opened: Pair<Connection, Reply>, prefix: String) : this(opened.second, opened.first, prefix)

    /** Reads a key. Null if it does not exist. */
    public suspend fun get(key: Bytes): KeyValue? = request("Client.getKey").bytes(key).await { optional { KeyValue.read(this) } }

    /** Reads a key. Null if it does not exist. */
    public suspend fun get(key: String): KeyValue? = get(Bytes(key))

    /** Reads a range of keys, all at one revision: the newest, or [RangeOptions.revision]. */
    public suspend fun range(keys: Keys, options: RangeOptions.() -> Unit = {}): RangeResult =
        RangeOptions(keys).apply(options).write(request("Kv.range")).await { RangeResult.read(this) }

    /** Reads a range of any size in pages of at most [page] keys, all at one revision. 0 lets the client choose. */
    public fun scan(
        keys: Keys,
        revision: Revision? = null,
        page: Long = 0,
        keysOnly: Boolean = false,
        serializable: Boolean = false,
    ): Flow<KeyValue> = flow {
        val scan = request("Kv.scan").keys(keys).revision(revision).long(page).flag(keysOnly).flag(serializable)
        Handle(scan.now { handle }, "scan").use { scanner ->
            while (true) {
                val next = Request("Kv.nextPage").long(scanner.get()).await { optional { list { KeyValue.read(this) } } }
                (next ?: break).forEach { emit(it) }
            }
        }
    }

    /**
     * Writes a key if [condition] holds.
     *
     * @param value null keeps the value
     * @param lease deletes the key when this lease expires
     * @param prevKv returns the key before the write
     * @param keepLease keeps the key's lease
     * @throws CompareFailedException if [condition] did not hold
     */
    public suspend fun put(
        key: Bytes,
        value: Bytes?,
        lease: LeaseId? = null,
        prevKv: Boolean = false,
        keepLease: Boolean = false,
        condition: Condition = Condition.None,
    ): PutResult = Put(key, value, lease, prevKv, keepLease).write(request("Kv.put")).condition(condition)
        .await { PutResult.read(this) }

    /** Writes a key, as the function above. */
    public suspend fun put(
        key: String,
        value: String,
        lease: LeaseId? = null,
        prevKv: Boolean = false,
        condition: Condition = Condition.None,
    ): PutResult = put(Bytes(key), Bytes(value), lease, prevKv, condition = condition)

    /**
     * Deletes keys. A [condition] needs a single key.
     *
     * @throws CompareFailedException if [condition] did not hold
     */
    public suspend fun delete(keys: Keys, prevKv: Boolean = false, condition: Condition = Condition.None): DeleteResult =
        request("Kv.delete").keys(keys).flag(prevKv).condition(condition).await { DeleteResult.read(this) }

    /** Deletes a key, as the function above. */
    public suspend fun delete(key: String, prevKv: Boolean = false, condition: Condition = Condition.None): DeleteResult =
        delete(Keys.one(key), prevKv, condition)

    /**
     * Runs a transaction.
     *
     * ```
     * client.txn {
     *     whenAll(key("owner").missing())
     *     then { put("owner", "me") }
     *     otherwise { get("owner") }
     * }
     * ```
     *
     * @param once sends it again until its result is known or the deadline passes, and still applies it only once
     */
    public suspend fun txn(once: Boolean = false, build: Txn.() -> Unit): TxnResult {
        val txn = Txn().apply(build)
        if (once) return txn.write(request("Txn.once")).await { TxnResult.readOnce(this) }
        return txn.write(request("Txn.run")).await { TxnResult.read(this) }
    }

    /**
     * Writes what [change] makes of a key, or deletes it if that is null. If another client changed the key meanwhile, [change] runs again.
     *
     * Returns the header of the write.
     */
    public suspend fun update(key: Bytes, change: suspend (KeyValue?) -> Bytes?): Header = update(request("Update.new").bytes(key), change)

    /** Changes a key, as the function above. */
    public suspend fun update(key: String, change: suspend (KeyValue?) -> String?): Header =
        update(Bytes(key)) { change(it)?.let(::Bytes) }

    /** Like [update], but returns the result of [change] that was written, such as the next number of a counter. */
    public suspend fun updateAndGet(key: Bytes, change: suspend (KeyValue?) -> Bytes?): Bytes? {
        var written: Bytes? = null
        update(key) { current -> change(current).also { written = it } }
        return written
    }

    /** Changes a key and returns its new value, as the function above. */
    public suspend fun updateAndGet(key: String, change: suspend (KeyValue?) -> String?): String? =
        updateAndGet(Bytes(key)) { change(it)?.let(::Bytes) }?.toString()

    /**
     * Runs [body] as if no other client were there. Its writes are committed together when it returns; if a key that it read has changed by
     * then, it runs again. It must have no other effects.
     */
    public suspend fun <T> stm(isolation: Isolation = Isolation.SERIALIZABLE_SNAPSHOT, body: suspend Stm.() -> T): T =
        Stm.run(request("Stm.new").text(isolation.name.lowercase()), body)

    /** Removes the history before a revision. With [physical], returns when the space is free. */
    public suspend fun compact(revision: Revision, physical: Boolean = false): Header =
        request("Client.compact").revision(revision).flag(physical).await { Header.read(this) }

    /** Watches keys. The watch has started when this returns. */
    public suspend fun openWatch(keys: Keys, options: WatchOptions.() -> Unit = {}): Watch = startWatch(keys, options, evenOffline = false)

    private suspend fun startWatch(keys: Keys, options: WatchOptions.() -> Unit, evenOffline: Boolean): Watch =
        WatchOptions(keys).apply(options).write(request("Watch.start").flag(evenOffline)).await { Watch(this) }

    /**
     * Watches keys for as long as the flow is collected. No change is lost or repeated, and every gap is an event.
     *
     * During an outage it waits for the cluster. Use [openWatch] if something depends on when the watch starts.
     */
    public fun watch(keys: Keys, options: WatchOptions.() -> Unit = {}): Flow<WatchEvent> = flow {
        startWatch(keys, options, evenOffline = true).use { watch -> watch.events().collect { emit(it) } }
    }

    /** Copies keys into this process and keeps the copy up to date. The keys may have [mostBytes], 256 MiB by default. */
    public suspend fun cache(keys: Keys, mostBytes: Long = 0): Cache = Cache.open(request("Cache.open").long(mostBytes).keys(keys), keys)

    /**
     * Follows one key as a typed value. [parse] runs once for each new value, and rejects it by throwing an exception.
     *
     * @param default the value to use until the key has a valid one
     * @param onChange runs on a thread of the library whenever a new value has replaced the first or a later one
     * @throws KeysteadException without a [default], if the key does not exist, its value is invalid, or the client starts offline
     */
    public suspend fun <T : Any> config(key: String, default: T? = null, onChange: (T) -> Unit = {}, parse: (Bytes) -> T?): LiveConfig<T> =
        LiveConfig.open(ConfigSource(key, cache(Keys.one(key)), parse), default, onChange)

    /** Grants a lease and keeps it alive until the session is closed. */
    public suspend fun session(ttl: Duration = 10.seconds): Session = request("Client.session").duration(ttl).await { Session(this) }

    /** Grants a lease that ends after [ttl], unless it is kept alive. */
    public suspend fun lease(ttl: Duration): Lease = request("Client.grant").duration(ttl).await { Lease(this@Client, this) }

    /** Grants a lease with this [id]. Fails with [ErrorKind.FAILED_PRECONDITION] if it exists. */
    public suspend fun lease(ttl: Duration, id: LeaseId): Lease =
        request("Client.grantWithId").duration(ttl).long(id.id).await { Lease(this@Client, this) }

    /** Renews a lease once, and returns its new TTL. Fails with [ErrorKind.LEASE_NOT_FOUND] if it has expired. */
    public suspend fun keepAlive(lease: LeaseId): Duration = request("Client.keepAliveOnce").long(lease.id).await { duration() }

    /** Reads how long a lease lasts and, with [keys], which keys are attached to it. */
    public suspend fun timeToLive(lease: LeaseId, keys: Boolean = false): TimeToLive =
        request("Client.timeToLive").long(lease.id).flag(keys).await { TimeToLive.read(this) }

    /** Revokes a lease and deletes the keys that are attached to it. */
    public suspend fun revoke(lease: LeaseId): Header = request("Client.revoke").long(lease.id).await { Header.read(this) }

    /** Lists all leases. */
    public suspend fun leases(): List<LeaseId> = request("Client.leases").await { list { lease() } }

    /**
     * A lock by name. It is held by [session], or by the client's shared session of this [ttl], 10 seconds by default. Sends no request.
     */
    public fun lock(name: String, session: Session? = null, ttl: Duration? = null): Lock = Lock(this, name, Owner(session, ttl))

    /** Takes a lock if it is free. */
    public suspend fun tryLock(name: String, session: Session? = null, ttl: Duration? = null): Guard? = lock(name, session, ttl).tryLock()

    /** Lists the held locks whose names begin with [prefix], with the clients that hold them and wait for them. */
    public suspend fun locks(prefix: String = ""): List<LockQueue> =
        request("Client.locks").text(prefix).await { list { LockQueue.read(this) } }

    /**
     * A job by name, which runs once for each scheduled time of [cron]. Sends no request.
     *
     * @param retry runs a scheduled time again if its run failed or died
     */
    public fun job(name: String, cron: Cron, retry: Boolean = false): PeriodicJob = PeriodicJob(this, name, null, cron, retry)

    /**
     * A job by name, which runs once in each period. Sends no request.
     *
     * @param every the length of a period, at least a second. A period begins with a run.
     * @param retry runs it again in the same period if the last run failed or died
     */
    public fun job(name: String, every: Duration, retry: Boolean = false): PeriodicJob = PeriodicJob(this, name, every, null, retry)

    /** Lists the jobs whose names begin with [prefix], with their last runs. */
    public suspend fun jobs(prefix: String = ""): List<JobStatus> =
        request("Client.jobs").text(prefix).await { list { JobStatus.read(this) } }

    /** A reader-writer lock by name. The arguments are those of [lock]. */
    public fun rwLock(name: String, session: Session? = null, ttl: Duration? = null): RwLock = RwLock(this, name, Owner(session, ttl))

    /** A semaphore by name. All clients must name the same number of permits. The other arguments are those of [lock]. */
    public fun semaphore(name: String, permits: Int, session: Session? = null, ttl: Duration? = null): Semaphore =
        Semaphore(this, name, permits, Owner(session, ttl))

    /** A barrier by name. Sends no request. */
    public fun barrier(name: String): Barrier = Barrier(this, name)

    /** A queue by name. Sends no request. */
    public fun queue(name: String): Queue = Queue(this, name)

    /** An election by name. The arguments are those of [lock]. */
    public fun election(name: String, session: Session? = null, ttl: Duration? = null): Election = Election(this, name, Owner(session, ttl))

    /**
     * Registers an endpoint of a service until it is withdrawn or this process exits. If its lease is lost, it is registered again.
     *
     * @param ttl how long the endpoint stays registered after this process has died
     */
    public suspend fun register(service: String, endpoint: Endpoint, ttl: Duration = 10.seconds): Registration =
        startRegistration(service, endpoint, ttl, check = null)

    /**
     * Registers an endpoint, as the function above, for as long as [check] passes. While it fails, the registry has the reason instead.
     *
     * This waits for the check's first result, which applies regardless of the thresholds. A failed check is not an error.
     */
    public suspend fun register(service: String, endpoint: Endpoint, check: Check, ttl: Duration = 10.seconds): Registration =
        startRegistration(service, endpoint, ttl, check)

    private suspend fun startRegistration(service: String, endpoint: Endpoint, ttl: Duration, check: Check?): Registration {
        val request = endpoint.write(request("Registry.register").text(service)).duration(ttl).flag(check != null)
        val send = suspend { request.await { Registration(this) } }
        return check?.attach(request, send) ?: send()
    }

    /** Follows the healthy endpoints of a service and of the services below it. */
    public suspend fun resolve(service: String): Resolver = resolve(service) {}

    /** Follows the healthy endpoints of a service, with options such as `{ exact = true }`. */
    public suspend fun resolve(service: String, options: ResolveOptions.() -> Unit): Resolver {
        val leak = connection.leak("the resolver of \"$service\"", "It is closed now.")
        return ResolveOptions().apply(options).write(request("Registry.resolve").text(service)).await { Resolver(this, leak) }
    }

    /** Lists the services whose names begin with [prefix], with their healthy and their failing endpoints. */
    public suspend fun services(prefix: String = ""): List<ServiceStatus> =
        request("Client.services").text(prefix).await { list { ServiceStatus.read(this) } }

    /** Status, defragmentation, alarms and snapshots. */
    public val maintenance: Maintenance get() = Maintenance(this)

    /** The members of the cluster. */
    public val cluster: Cluster get() = Cluster(this)

    /** Users, roles and permissions. */
    public val auth: Auth get() = Auth(this)

    /** A client of one endpoint only, with a connection of its own and otherwise the same options. */
    public suspend fun at(endpoint: String): Client = Client(Connection.open { request("Client.at").text(endpoint).await { this } }, prefix)

    /** Reads the members' client URLs from the cluster and uses them as endpoints from now on. */
    public suspend fun syncEndpoints(): List<String> = request("Client.syncEndpoints").await { list { text() } }

    /** The same client, limited to the keys that start with [prefix]. Closing either closes both. */
    public fun namespace(prefix: String): Client = view(request("Client.namespace").text(prefix), this.prefix + prefix)

    /** The same client with other call options. Closing either closes both. */
    public fun withOptions(deadline: Duration? = null, requiresLeader: Boolean? = null): Client =
        view(request("Client.withOptions").optional(deadline) { duration(it) }.optional(requiresLeader) { flag(it) }, prefix)

    private fun view(request: Request, prefix: String) = request.now { Client(this, connection, prefix) }

    /**
     * Checks that the cluster serves this client now, for a readiness probe: one authenticated request that needs a quorum, but no
     * permission. Fails with the cause after [timeout] at most.
     */
    public suspend fun ready(timeout: Duration): Unit = request("Client.ready").duration(timeout).await { }

    /** What the client last knew of the cluster, with counts for metrics. It never waits. */
    public fun connectionStatus(): ConnectionStatus = request("Client.connectionStatus").now { ConnectionStatus.read(this) }

    /** Whether the client was closed. */
    public val closed: Boolean get() = handle.isClosed || request("Client.isClosed").now { flag() }

    /**
     * Closes the client, and ends its sessions, which takes a second at most and continues if the coroutine is cancelled. Later calls fail.
     * Closing it again does nothing. The library's threads end with the last client.
     */
    public suspend fun shutdown(): Unit = startClosing().await()

    /** Closes the client like [shutdown], and blocks the thread until that is done. */
    override fun close() {
        try {
            startClosing().get(CLOSE_LIMIT.inWholeMilliseconds, TimeUnit.MILLISECONDS)
            Threads.awaitEnd()
        } catch (_: TimeoutException) {
            // The sessions end in the background.
        } catch (_: InterruptedException) {
            Thread.currentThread().interrupt()
        }
    }

    private fun startClosing() = connection.close(handle.number).also { handle.close() }

    override fun toString(): String = "Client of ${endpoints.joinToString()}"

    /** A request whose first argument is this client. */
    internal fun request(method: String) = Request(method).long(handle.get())

    private companion object {
        /** The native client gives up after one second. */
        val CLOSE_LIMIT = 2.seconds
    }
}
