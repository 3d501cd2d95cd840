package io.keystead.async

import io.keystead.Bytes
import io.keystead.CheckFailure
import io.keystead.Endpoint
import io.keystead.KeysteadException
import io.keystead.Pick
import io.keystead.RegistrationState
import java.time.Duration
import java.util.concurrent.CompletableFuture
import java.util.function.Consumer
import kotlin.time.toKotlinDuration

/** A registered endpoint. It stays registered until it or its client is closed. */
public class Registration internal constructor(private val registration: io.keystead.Registration) : AutoCloseable {
    /** The registration's key. */
    public val key: Bytes get() = registration.key

    /** Whether the endpoint is registered. */
    public val state: RegistrationState get() = registration.state.value

    /** Why the check fails. Null while the endpoint counts as healthy, and once it is withdrawn. It changes shortly before [state]. */
    public val failure: CheckFailure? get() = registration.failure

    /** Passes the state and its changes to [listener], until the registration is withdrawn or the future is cancelled. */
    public fun follow(listener: Consumer<RegistrationState>): CompletableFuture<Void?> =
        registration.state.upTo { it == RegistrationState.Withdrawn }.each(listener)

    /** Removes the endpoint from the registry. */
    public fun withdraw(): CompletableFuture<Void?> = done { registration.withdraw() }

    /** Withdraws the endpoint and then waits for [wait], so that callers learn of it and finish their requests. Serve them meanwhile. */
    public fun drain(wait: Duration): CompletableFuture<Void?> = done { registration.drain(wait.toKotlinDuration()) }

    /** Removes the endpoint from the registry in the background. */
    override fun close(): Unit = registration.close()
}

/** The registered endpoints of a service, kept up to date. It ends when it is closed, or has no reference and no listener. */
public class Resolver internal constructor(private val resolver: io.keystead.Resolver) : AutoCloseable {
    /** All healthy endpoints, in the order of their keys. */
    public val endpoints: List<Endpoint> get() = resolver.endpoints.value

    /** Why the endpoints may be stale, such as an outage or a missing permission. Null while they are current. The resolver retries. */
    public val error: KeysteadException? get() = resolver.error.value

    /**
     * Passes the endpoints and their changes to [listener], until the resolver is closed or the future is cancelled. The future fails if an
     * error ends the resolver.
     */
    public fun follow(listener: Consumer<List<Endpoint>>): CompletableFuture<Void?> = resolver.endpoints.each(listener)

    /** Passes [error] and its changes to [listener], as [follow] does with the endpoints. Null means that they are current. */
    public fun followError(listener: Consumer<KeysteadException?>): CompletableFuture<Void?> = resolver.error.each(listener)

    /** The next endpoint in turn, or any one with [random]. Null if none is registered. */
    @JvmOverloads
    public fun pick(random: Boolean = false): Endpoint? = resolver.pick(random)

    /** Chooses an endpoint. It avoids reported addresses and other zones while it has a choice. Null if none is registered. */
    public fun pick(how: Pick): Endpoint? = resolver.pick(how)

    /** Reports that [address] did not respond, so that [pick] avoids it for a while. The registry and [endpoints] do not change. */
    public fun reportFailure(address: String): Unit = resolver.reportFailure(address)

    /** Closes the resolver. */
    override fun close(): Unit = resolver.close()

    // From here on, bindings/generate writes the code.

    /** Waits until the resolver knows every registration that finished before this call. */
    public fun sync(): CompletableFuture<Void?> = done { resolver.sync() }
}
