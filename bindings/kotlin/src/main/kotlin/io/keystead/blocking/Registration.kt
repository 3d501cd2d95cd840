package io.keystead.blocking

import io.keystead.Bytes
import io.keystead.ErrorKind
import io.keystead.KeysteadException
import io.keystead.RegistrationState

/** A registered endpoint. Keep a reference to it: an unreachable registration is withdrawn. */
public class Registration internal constructor(private val registration: io.keystead.Registration) : AutoCloseable {
    /** The registration's key. */
    public val key: Bytes get() = registration.key

    /** Whether the endpoint is registered. */
    public val state: RegistrationState get() = registration.state.value

    /** Removes the endpoint from the registry and waits for that. Does nothing if it or its client was closed before. */
    override fun close(): Unit = registration.use {
        try {
            if (state != RegistrationState.Withdrawn) releasing { registration.withdraw() }
        } catch (failure: KeysteadException) {
            if (failure.kind != ErrorKind.CLOSED) throw failure
        }
    }
}
