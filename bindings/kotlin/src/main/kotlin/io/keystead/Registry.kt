package io.keystead

import io.keystead.internal.Connection
import io.keystead.internal.Followed
import io.keystead.internal.Handle
import io.keystead.internal.Reply
import io.keystead.internal.Request
import io.keystead.internal.await
import io.keystead.internal.done
import io.keystead.internal.now
import io.keystead.internal.released
import kotlinx.coroutines.delay
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.StateFlow
import kotlinx.coroutines.flow.update
import kotlin.time.Duration
import kotlin.time.toKotlinDuration

/** Where a service can be reached. [metadata] is JSON, from which [Resolver.pick] reads the fields `weight` and `zone`. */
public data class Endpoint @JvmOverloads constructor(val address: String, val metadata: String = "null") {
    /** The same endpoint with these tags too, in the metadata's array `tags`. Callers choose by them with [ResolveOptions.tags]. */
    public fun withTags(vararg tags: String): Endpoint = write(Request("Registry.withTags")).texts(tags.asList()).now { Endpoint.read(this) }

    /** The strings in the metadata's array `tags`. */
    public fun tags(): List<String> = write(Request("Registry.tags")).now { list { text() } }

    /** Where a caller connects, for an address such as `HOST:PORT` or a URL. Null if it has no host or no port. */
    public fun dialTarget(): DialTarget? {
        if (address.isEmpty()) return null
        return write(Request("Registry.dialTarget")).now { optional { DialTarget(text(), long().toInt(), flag()) } }
    }

    internal fun write(request: Request) = request.text(address).text(metadata)

    internal companion object {
        fun read(reply: Reply) = Endpoint(reply.text(), reply.text())
    }
}

/** Where a caller connects. An IPv6 [host] has brackets. [isSecure] if the endpoint's scheme or its metadata's `secure` requires TLS. */
public data class DialTarget(val host: String, val port: Int, val isSecure: Boolean)

/** A registered endpoint. It stays registered until it or its client is closed. */
public class Registration internal constructor(reply: Reply) : AutoCloseable {
    private val handle = Handle(reply.handle, "registration")
    private val states = MutableStateFlow(Request("Registration.state").long(reply.handle).now { RegistrationState.read(this) })

    /** The registration's key. */
    public val key: Bytes = reply.bytes()

    /** Whether the endpoint is registered. */
    public val state: StateFlow<RegistrationState> = Followed(handle, states) { it }

    /** Why the check fails. Null while the endpoint counts as healthy, and once it is withdrawn. It changes shortly before [state]. */
    public val failure: CheckFailure?
        get() = try {
            Request("Registration.failure").long(handle.get()).now { optional { CheckFailure.read(this) } }
        } catch (failed: KeysteadException) {
            if (failed.kind == ErrorKind.CLOSED) null else throw failed
        }

    init {
        // The running call refers to this object, which therefore needs no other reference.
        handle.follow(::next)
    }

    /** Removes the endpoint from the registry, even if the coroutine is cancelled. */
    public suspend fun withdraw() {
        Request("Registration.withdraw").long(handle.get()).released(::close)
    }

    /** Withdraws the endpoint and then waits for [wait], so that callers learn of it and finish their requests. Serve them meanwhile. */
    public suspend fun drain(wait: Duration) {
        if (wait.isNegative()) throw KeysteadException(ErrorKind.INVALID_ARGUMENT, "a duration must not be negative", code = 3)
        withdraw()
        delay(wait)
    }

    /** Removes the endpoint from the registry in the background. */
    override fun close() {
        handle.close()
        states.value = RegistrationState.Withdrawn
    }

    private fun next(reply: Reply?): Request? {
        if (reply != null) {
            // The only error is that the registration has ended.
            val next = runCatching { reply.read { RegistrationState.read(this) } }.getOrDefault(RegistrationState.Withdrawn)
            // A reply that crosses `close` must not undo it.
            states.update { if (it == RegistrationState.Withdrawn) it else next }
        }
        return Request("Registration.changed").long(handle.number).seen(states.value)
    }
}

/** The options of a resolver. */
public class ResolveOptions internal constructor() {
    /** Leaves out the services below this one, such as `api/admin` for `api`. */
    public var exact: Boolean = false

    /** The resolver has only the endpoints that have all of these [tags][Endpoint.withTags]. */
    public var tags: List<String> = emptyList()

    /** [Resolver.pick] prefers the endpoints whose metadata has this `zone`, while one of them is usable. */
    public var zone: String? = null

    /** How long [Resolver.pick] avoids an address after [Resolver.reportFailure], 10 seconds by default. */
    public var avoidFor: Duration? = null

    /** Sets [avoidFor] from Java. */
    public fun setAvoidFor(duration: java.time.Duration) {
        avoidFor = duration.toKotlinDuration()
    }

    internal fun write(request: Request) = request.flag(exact).optional(zone) { text(it) }.optional(avoidFor) { duration(it) }.texts(tags)
}

/** How a resolver chooses an endpoint. */
public enum class Pick {
    /** Each endpoint in turn. */
    ROUND_ROBIN,

    /** Any endpoint, each with the same probability. */
    RANDOM,

    /** Any endpoint, with a probability in proportion to the `weight` in its metadata, which is 1 by default. */
    WEIGHTED,
}

/** The registered endpoints of a service, kept up to date. It ends when it is closed, or has no reference and no collector. */
public class Resolver internal constructor(reply: Reply, leak: Connection.Leak) : AutoCloseable {
    private val handle = Handle(reply.handle, "resolver", leak::warn)
    private val found = MutableStateFlow(request("Resolver.state").now { readState(this) })

    /**
     * All healthy endpoints, in the order of their keys. While [error] is set, these are the last known ones. Until they are loaded
     * after an [offline start][ClientOptions.offlineStart], collectors wait and `value` fails with [ErrorKind.UNAVAILABLE].
     *
     * Closing the resolver or its client cancels the collectors. An error that the resolver cannot recover from is thrown to them.
     */
    public val endpoints: StateFlow<List<Endpoint>> = Followed(handle, found, Found::end, { it.endpoints != null }) {
        it.endpoints ?: throw it.end ?: KeysteadException.notLoaded(it.error)
    }

    /** Why the endpoints may be stale, such as an outage or a missing permission. Null while they are current. The resolver retries. */
    public val error: StateFlow<KeysteadException?> = Followed(handle, found, Found::end) { it.end ?: it.error }

    init {
        follow(handle, reply.handle, found)
    }

    /** The next endpoint in turn, or any one with [random]. Null if none is registered. */
    public fun pick(random: Boolean = false): Endpoint? = pick(if (random) Pick.RANDOM else Pick.ROUND_ROBIN)

    /** Chooses an endpoint. It avoids reported addresses and other zones while it has a choice. Null if none is registered. */
    public fun pick(how: Pick): Endpoint? = request("Resolver.pick").text(how.name.lowercase()).now { optional { Endpoint.read(this) } }

    /** Reports that [address] did not respond, so that [pick] avoids it for a while. The registry and [endpoints] do not change. */
    public fun reportFailure(address: String): Unit = request("Resolver.reportFailure").text(address).now { }

    /** Waits until the resolver knows every registration that finished before this call. */
    public suspend fun sync() {
        request("Resolver.sync").done()
        found.update { it.copy(endpoints = read(handle.get())) }
    }

    /** Closes the resolver. */
    override fun close() {
        if (!handle.isClosed) request("Resolver.close").now { }
        handle.close()
        found.update { it.copy(end = it.end ?: KeysteadException.closed("resolver")) }
    }

    private fun request(method: String) = Request(method).long(handle.get())

    /** [endpoints] is null until they are loaded. [cause] identifies [error] for the native library. */
    private data class Found(
        val endpoints: List<Endpoint>?,
        val error: KeysteadException? = null,
        val cause: String? = null,
        val end: KeysteadException? = null,
    )

    private companion object {
        fun read(resolver: Long) = Request("Resolver.endpoints").long(resolver).now { list { Endpoint.read(this) } }

        fun readState(reply: Reply) = with(reply) { Found(optional { list { Endpoint.read(this) } }, optional { error() }, optional { text() }) }

        /** Must not refer to the resolver, so that an unreachable one is closed. */
        fun follow(handle: Handle, resolver: Long, found: MutableStateFlow<Found>) = handle.follow { reply ->
            if (reply == null) return@follow changeOf(resolver, found.value)
            try {
                reply.read {
                    val next = readState(this)
                    found.update { Found(next.endpoints ?: it.endpoints, if (next.cause == it.cause) it.error else next.error, next.cause, it.end) }
                    // The request is as large as the response, so it can exhaust the heap too.
                    changeOf(resolver, found.value)
                }
            } catch (end: KeysteadException) {
                found.update { it.copy(end = it.end ?: end) }
                null
            }
        }

        private fun changeOf(resolver: Long, seen: Found) =
            Request("Resolver.update").long(resolver).list(seen.endpoints.orEmpty()) { it.write(this) }.optional(seen.cause) { text(it) }
    }
}
