package io.keystead

/** Whether a failed call changed data. */
public enum class Outcome {
    /** The call changed nothing and never will. */
    NOT_APPLIED,

    /** The call was applied, although it failed. */
    APPLIED,

    /** The call may have been applied, or may still be. The client never repeats such a call by itself. */
    UNKNOWN,
}

/** What went wrong, which tells the caller what to do next. */
public enum class ErrorKind(internal val number: Long) {
    /** No member could be reached, or the member could not serve the call. */
    UNAVAILABLE(1),

    /** The call's deadline or the caller's time limit passed. */
    DEADLINE_EXCEEDED(2),

    /** The server cancelled the call. */
    CANCELLED(3),

    /** The requested revision has been compacted. */
    COMPACTED(4),

    /** The requested revision is higher than the store's. */
    FUTURE_REVISION(5),

    /** The lease does not exist, or the session has ended. */
    LEASE_NOT_FOUND(6),

    /** The lock or leadership is no longer held. The guarded call wrote nothing. */
    LOCK_LOST(7),

    /** Only the leader can do this. */
    NOT_LEADER(8),

    /** The user or the password is wrong. */
    UNAUTHENTICATED(9),

    /** The user may not do this. */
    PERMISSION_DENIED(10),

    /** The store is full. */
    NO_SPACE(11),

    /** The member has too many requests. */
    TOO_MANY_REQUESTS(12),

    /** The request or its response is too large. */
    TOO_LARGE(13),

    /** An argument is wrong. */
    INVALID_ARGUMENT(14),

    /** What the call names does not exist. */
    NOT_FOUND(15),

    /** The call is not possible in the present state. */
    FAILED_PRECONDITION(16),

    /** The condition of the write did not hold. */
    COMPARE_FAILED(17),

    /** The server does not know this call. */
    UNIMPLEMENTED(18),

    /** The member found its data damaged. */
    CORRUPT(19),

    /** A file could not be read or written. */
    FILE(20),

    /** The client or the object was closed. */
    CLOSED(21),

    /** A bug in the client or the server. */
    INTERNAL(22),

    /** The lock was not free within the time limit. */
    LOCK_TIMEOUT(23),

    /** The object belongs to the parent process. */
    FORKED(24),

    /** The caller stopped waiting. */
    INTERRUPTED(25),
    ;

    internal companion object {
        fun of(number: Long) = entries.find { it.number == number } ?: INTERNAL
    }
}

/**
 * A call failed.
 *
 * [outcome] indicates whether it changed data. [retryable] is true if the same call may be sent again: it could succeed, and it cannot be
 * applied twice. [code] is the gRPC status code, and [endpoint] the member that responded, or empty.
 */
public open class KeysteadException @JvmOverloads constructor(
    public val kind: ErrorKind,
    message: String,
    public val outcome: Outcome = Outcome.NOT_APPLIED,
    public val retryable: Boolean = false,
    public val code: Int = 2,
    public val endpoint: String = "",
) : RuntimeException(message) {
    internal companion object {
        /** The default would change with each new constructor, so that other releases could not deserialize the exception. */
        private const val serialVersionUID = 1685376215506824449L

        fun of(
            kind: ErrorKind,
            message: String,
            outcome: Outcome,
            retryable: Boolean,
            code: Int,
            endpoint: String,
            current: KeyValue?,
        ) = when (kind) {
            ErrorKind.COMPARE_FAILED -> CompareFailedException(message, code, endpoint, current)
            ErrorKind.LOCK_LOST -> LockLostException(message, outcome, code, endpoint)
            ErrorKind.LOCK_TIMEOUT -> LockTimeoutException(message, code, endpoint)
            else -> KeysteadException(kind, message, outcome, retryable, code, endpoint)
        }

        fun notLoaded(cause: KeysteadException?): KeysteadException {
            val message = listOfNotNull("not loaded yet", cause?.message).joinToString(": ")
            return KeysteadException(ErrorKind.UNAVAILABLE, message, retryable = true, code = 14)
        }

        fun closed(what: String) = KeysteadException(ErrorKind.CLOSED, "the $what was closed", code = 1)

        fun mismatch(found: String) =
            KeysteadException(ErrorKind.INTERNAL, "the jar and its native library do not match: $found", Outcome.UNKNOWN)
    }
}

/** The condition of the write did not hold. [current] is the key as it is now, or null if it does not exist. */
public class CompareFailedException internal constructor(
    message: String,
    code: Int,
    endpoint: String,
    public val current: KeyValue?,
) : KeysteadException(ErrorKind.COMPARE_FAILED, message, code = code, endpoint = endpoint) {
    public constructor(message: String, current: KeyValue?) : this(message, code = 10, endpoint = "", current)

    private companion object Serialization {
        private const val serialVersionUID = -6698302905687967776L
    }
}

/** The lock or leadership is no longer held. The guarded call wrote nothing. */
public class LockLostException @JvmOverloads constructor(
    message: String,
    outcome: Outcome = Outcome.NOT_APPLIED,
    code: Int = 9,
    endpoint: String = "",
) : KeysteadException(ErrorKind.LOCK_LOST, message, outcome, code = code, endpoint = endpoint) {
    private companion object Serialization {
        private const val serialVersionUID = 5416071545459882064L
    }
}

/** The lock was not free within the time limit. The caller does not hold it and is no longer in its queue. */
public class LockTimeoutException @JvmOverloads constructor(message: String, code: Int = 4, endpoint: String = "") :
    KeysteadException(ErrorKind.LOCK_TIMEOUT, message, code = code, endpoint = endpoint) {
    private companion object Serialization {
        private const val serialVersionUID = -2655529076392682985L
    }
}
