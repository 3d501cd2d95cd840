package io.keystead.blocking

import io.keystead.Bytes
import io.keystead.CheckFailure
import io.keystead.ErrorKind
import io.keystead.KeysteadException
import io.keystead.RegistrationState
import java.time.Duration
import kotlin.time.toKotlinDuration

/** A registered endpoint. It stays registered until it or its client is closed. */
public class Registration internal constructor(private val registration: io.keystead.Registration) : AutoCloseable {
    /** The registration's key. */
    public val key: Bytes get() = registration.key

    /** Whether the endpoint is registered. */
    public val state: RegistrationState get() = registration.state.value

    /** Why the check fails. Null while the endpoint counts as healthy, and once it is withdrawn. It changes shortly before [state]. */
    public val failure: CheckFailure? get() = registration.failure

    /** Withdraws the endpoint and then waits for [wait], so that callers learn of it and finish their requests. Serve them meanwhile. */
    public fun drain(wait: Duration): Unit = blocking { registration.drain(wait.toKotlinDuration()) }

    /** Removes the endpoint from the registry and waits for that. Does nothing if it or its client was closed before. */
    override fun close(): Unit = registration.use {
        try {
            if (state != RegistrationState.Withdrawn) releasing { registration.withdraw() }
        } catch (failure: KeysteadException) {
            if (failure.kind != ErrorKind.CLOSED) throw failure
        }
    }
}
