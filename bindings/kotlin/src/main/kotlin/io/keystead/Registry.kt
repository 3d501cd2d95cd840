package io.keystead

import io.keystead.internal.Connection
import io.keystead.internal.Handle
import io.keystead.internal.Reply
import io.keystead.internal.Request
import io.keystead.internal.await
import io.keystead.internal.done
import io.keystead.internal.now
import io.keystead.internal.released
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.StateFlow
import kotlinx.coroutines.flow.asStateFlow

/** Where a service can be reached. [metadata] is JSON. */
public data class Endpoint(val address: String, val metadata: String = "null") {
    internal fun write(request: Request) = request.text(address).text(metadata)

    internal companion object {
        fun read(reply: Reply) = Endpoint(reply.text(), reply.text())
    }
}

/** Whether an endpoint is registered. */
public sealed interface RegistrationState {
    /** It is registered since [revision]. [after] tells why the registration before it was lost. */
    public data class Registered(@get:JvmName("getRevision") val revision: Revision, val after: Loss?) : RegistrationState

    /** It is not registered, and the client tries again. */
    public data class Lost(val cause: Loss) : RegistrationState

    /** It was withdrawn, or the client was closed. */
    public data object Withdrawn : RegistrationState

    public companion object {
        internal fun read(reply: Reply): RegistrationState = when (val kind = reply.text()) {
            "registered" -> Registered(reply.revision(), reply.optional { Loss.read(this) })
            "lost" -> Lost(Loss.read(reply))
            else -> throw KeysteadException.mismatch(kind)
        }
    }
}

private fun Request.seen(state: RegistrationState): Request? = when (state) {
    is RegistrationState.Registered -> text("registered").revision(state.revision).optional(state.after) { text(it.name.lowercase()) }
    is RegistrationState.Lost -> text("lost").text(state.cause.name.lowercase())
    RegistrationState.Withdrawn -> null
}

/** A registered endpoint. Keep a reference to it: an unreachable registration is withdrawn. */
public class Registration internal constructor(reply: Reply, leak: Connection.Leak) : AutoCloseable {
    private val handle = Handle(reply.handle, "registration", leak::warn)
    private val states = MutableStateFlow(Request("Registry.state").long(reply.handle).now { RegistrationState.read(this) })

    /** The registration's key. */
    public val key: Bytes = reply.bytes()

    /** Whether the endpoint is registered. */
    public val state: StateFlow<RegistrationState> = states.asStateFlow()

    init {
        follow(handle, reply.handle, states)
    }

    /** Removes the endpoint from the registry, even if the coroutine is cancelled. */
    public suspend fun withdraw() {
        Request("Registry.withdraw").long(handle.get()).released(::close)
    }

    /** Removes the endpoint from the registry in the background. */
    override fun close() {
        handle.close()
        states.value = RegistrationState.Withdrawn
    }

    private companion object {
        /** Must not refer to the registration, so that an unreachable one is withdrawn. */
        fun follow(handle: Handle, registration: Long, states: MutableStateFlow<RegistrationState>) = handle.follow { reply ->
            if (reply != null) {
                // The only error is that the registration has ended.
                states.value = runCatching { reply.read { RegistrationState.read(this) } }.getOrDefault(RegistrationState.Withdrawn)
            }
            Request("Registry.changed").long(registration).seen(states.value)
        }
    }
}

/** The registered endpoints of a service, kept up to date. Keep a reference to it: an unreachable resolver ends. */
public class Resolver internal constructor(reply: Reply, leak: Connection.Leak) : AutoCloseable {
    private val handle = Handle(reply.handle, "resolver", leak::warn)
    private val found = MutableStateFlow(read(reply.handle))

    /** All registered endpoints, in the order of their keys. */
    public val endpoints: StateFlow<List<Endpoint>> = found.asStateFlow()

    init {
        follow(handle, reply.handle, found)
    }

    /** The next endpoint in turn, or any one with [random]. Null if none is registered. */
    public fun pick(random: Boolean = false): Endpoint? = request("Registry.pick").flag(random).now { optional { Endpoint.read(this) } }

    /** Waits until the resolver knows every registration that finished before this call. */
    public suspend fun sync() {
        request("Registry.sync").done()
        found.value = read(handle.get())
    }

    /** Ends the resolver. */
    override fun close() {
        if (!handle.isClosed) request("Registry.close").now { }
        handle.close()
    }

    private fun request(method: String) = Request(method).long(handle.get())

    private companion object {
        fun read(resolver: Long) = Request("Registry.endpoints").long(resolver).now { list { Endpoint.read(this) } }

        /** Must not refer to the resolver, so that an unreachable one is closed. */
        fun follow(handle: Handle, resolver: Long, found: MutableStateFlow<List<Endpoint>>) = handle.follow { reply ->
            // It fails when the resolver has ended.
            val next = runCatching { reply?.read { list { Endpoint.read(this) } } }
            next.getOrNull()?.let { found.value = it }
            if (next.isFailure) null else Request("Registry.endpointsChanged").long(resolver).list(found.value) { it.write(this) }
        }
    }
}
