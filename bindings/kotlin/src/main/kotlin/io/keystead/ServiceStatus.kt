package io.keystead

import io.keystead.internal.Reply

/** The endpoints of a service. Each address appears once, and is [failing] only if none of its registrations is healthy. */
public data class ServiceStatus(val name: String, val healthy: List<RegistryEntry>, val failing: List<RegistryEntry>) {
    internal companion object {
        fun read(reply: Reply) =
            ServiceStatus(reply.text(), reply.list { RegistryEntry.read(this) }, reply.list { RegistryEntry.read(this) })
    }
}

/** An endpoint in the registry. [failure] is null if it is healthy, and [process] if another kind of client registered it. */
public data class RegistryEntry(val endpoint: Endpoint, val failure: CheckFailure?, val process: ClientProcess?) {
    internal companion object {
        fun read(reply: Reply) =
            RegistryEntry(Endpoint.read(reply), reply.optional { CheckFailure.read(this) }, reply.optional { ClientProcess.read(this) })
    }
}
