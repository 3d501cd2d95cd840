package io.keystead

import io.keystead.internal.Reply
import io.keystead.internal.Request

/**
 * Whether an endpoint is registered: it is [Registered], [Lost] or [Withdrawn].
 *
 * [Failing] and [Removed] are kinds of [Lost], so a `when` that distinguishes them must name them first.
 */
public sealed interface RegistrationState {
    /** It is registered since [revision]. [after] indicates why the session before this one was lost. */
    public data class Registered(@get:JvmName("getRevision") val revision: Revision, val after: Loss?) : RegistrationState {
        public companion object Factory {
            /** The constructor, for Java. */
            @JvmStatic
            public fun of(revision: Long, after: Loss?): Registered = Registered(Revision(revision), after)
        }
    }

    /** It is not registered. Unless it is [Failing] or [Removed], its session was lost and the client tries again. */
    public open class Lost(public val cause: Loss) : RegistrationState {
        /** The [cause]. */
        public operator fun component1(): Loss = cause

        /** A lost session with this cause. */
        public fun copy(cause: Loss = this.cause): Lost = Lost(cause)

        override fun equals(other: Any?): Boolean = other is Lost && other.javaClass == javaClass && other.cause == cause

        override fun hashCode(): Int = cause.hashCode()

        override fun toString(): String = "Lost(cause=$cause)"
    }

    /** Its check fails or it is in maintenance, and [Registration.failure] says why. It returns when neither is the case. */
    public data object Failing : Lost(Loss.REVOKED)

    /** Another client deleted its key. That may be intended, so it is not registered again, not even after an outage. */
    public data object Removed : Lost(Loss.REVOKED)

    /** It was withdrawn, or the client was closed. */
    public data object Withdrawn : RegistrationState

    public companion object {
        internal fun read(reply: Reply): RegistrationState = when (val kind = reply.text()) {
            "registered" -> Registered(reply.revision(), reply.optional { Loss.read(this) })
            "lost" -> Lost(Loss.read(reply))
            "failing" -> Failing
            "removed" -> Removed
            "withdrawn" -> Withdrawn
            else -> throw KeysteadException.mismatch(kind)
        }
    }
}

/** Adds the state that the application has seen. Null for the state that never changes. */
internal fun Request.seen(state: RegistrationState): Request? = when (state) {
    is RegistrationState.Registered -> text("registered").revision(state.revision).optional(state.after) { text(it.name.lowercase()) }
    RegistrationState.Failing -> text("failing")
    RegistrationState.Removed -> text("removed")
    is RegistrationState.Lost -> text("lost").text(state.cause.name.lowercase())
    RegistrationState.Withdrawn -> null
}
