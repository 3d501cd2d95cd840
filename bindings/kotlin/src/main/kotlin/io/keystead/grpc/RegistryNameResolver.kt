package io.keystead.grpc

import io.grpc.EquivalentAddressGroup
import io.grpc.NameResolver
import io.grpc.Status
import io.keystead.Client
import io.keystead.Endpoint
import io.keystead.ErrorKind
import io.keystead.KeysteadException
import io.keystead.Resolver
import io.keystead.internal.Callbacks
import io.keystead.internal.Log
import kotlinx.coroutines.Job
import kotlinx.coroutines.channels.Channel
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.launch
import java.net.InetAddress
import java.net.InetSocketAddress
import java.net.UnknownHostException
import java.util.concurrent.atomic.AtomicBoolean

/** Gives one gRPC channel the healthy endpoints of a service, whenever they change. */
internal class RegistryNameResolver(private val client: Client, private val service: String, private val tags: List<String>) :
    NameResolver() {
    /** Has an element if the endpoints have changed or gRPC has asked again. gRPC does that with a backoff after each error. */
    private val due = Channel<Unit>(Channel.CONFLATED)
    private val isAsked = AtomicBoolean()
    private var job: Job? = null

    /** The addresses that were of no use at the last look. Each causes one warning. */
    private var skipped = emptySet<String>()

    override fun getServiceAuthority() = service.substringAfterLast('/')

    override fun start(listener: Listener2) {
        job = Callbacks.launch {
            while (true) {
                try {
                    client.resolve(service) {
                        exact = true
                        tags = this@RegistryNameResolver.tags
                    }.use { follow(it, listener) }
                } catch (failure: KeysteadException) {
                    listener.onError(unresolved(failure))
                    due.receive()
                }
            }
        }
    }

    override fun refresh() {
        isAsked.set(true)
        due.trySend(Unit)
    }

    override fun shutdown() {
        job?.cancel()
    }

    private suspend fun follow(resolver: Resolver, listener: Listener2) = coroutineScope {
        launch { resolver.endpoints.collect { due.trySend(Unit) } }
        launch { resolver.error.collect { due.trySend(Unit) } }
        var known = emptyList<EquivalentAddressGroup>()
        while (true) {
            due.receive()
            val error = resolver.error.value
            if (error?.kind == ErrorKind.CLOSED) throw error
            val servers = servers(resolver.endpoints.value)
            // An error makes some load balancers drop working connections. So the last known servers stay in use during an outage, and
            // during a refusal until gRPC asks for others.
            val isRefused = isAsked.getAndSet(false) && error?.kind in REFUSALS
            val failure = when {
                error != null && (isRefused || servers.isEmpty()) -> unresolved(error)
                servers.isEmpty() -> unavailable("has no healthy endpoint with a usable address")
                else -> null
            }
            when {
                failure != null -> listener.onError(failure)
                servers != known -> listener.onResult(result(servers))
            }
            known = if (failure == null) servers else emptyList()
        }
    }

    /** Blocks while it looks up host names. */
    private fun servers(endpoints: List<Endpoint>): List<EquivalentAddressGroup> {
        val (usable, useless) = endpoints.map { it.address to socketAddresses(it) }.partition { it.second.isNotEmpty() }
        val before = skipped
        skipped = useless.map { it.first }.toSet()
        for (address in skipped - before) {
            Log.warn("gRPC cannot use the endpoint \"$address\" of \"$service\": it is not HOST:PORT or a URL, or its host is unknown.")
        }
        return usable.map { EquivalentAddressGroup(it.second) }
    }

    private fun unresolved(cause: KeysteadException) = unavailable("cannot be resolved: ${cause.message}").withCause(cause)

    private fun unavailable(why: String) = Status.UNAVAILABLE.withDescription("the service \"$service\" $why")
}

private val REFUSALS = setOf(ErrorKind.PERMISSION_DENIED, ErrorKind.UNAUTHENTICATED)

internal fun socketAddresses(endpoint: Endpoint): List<InetSocketAddress> {
    val (host, port) = endpoint.dialTarget() ?: return emptyList()
    return try {
        InetAddress.getAllByName(host).map { InetSocketAddress(it, port) }
    } catch (_: UnknownHostException) {
        emptyList()
    }
}

/** Older versions of gRPC lack the successor of `setAddresses`. */
@Suppress("DEPRECATION")
private fun result(servers: List<EquivalentAddressGroup>) = NameResolver.ResolutionResult.newBuilder().setAddresses(servers).build()
