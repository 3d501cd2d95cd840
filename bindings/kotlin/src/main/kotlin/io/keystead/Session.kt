package io.keystead

import io.keystead.internal.Calls
import io.keystead.internal.Followed
import io.keystead.internal.Handle
import io.keystead.internal.Reply
import io.keystead.internal.Request
import io.keystead.internal.await
import io.keystead.internal.now
import io.keystead.internal.released
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.StateFlow
import kotlinx.coroutines.flow.filterIsInstance
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.update
import kotlin.time.Duration

/** Whether a lease is valid, according to the local clock. */
public sealed interface SessionState {
    /** The lease is valid. */
    public data object Active : SessionState

    /** The lease is valid, but its renewal is late. */
    public data object Suspect : SessionState

    /** The lease is no longer valid. */
    public data class Lost(val cause: Loss) : SessionState

    public companion object {
        internal fun read(reply: Reply): SessionState {
            val suspect = reply.flag()
            return reply.optional { Lost(Loss.read(this)) } ?: if (suspect) Suspect else Active
        }
    }
}

/** Why a lease, a lock or a leadership was lost. */
public enum class Loss {
    /** The lease could not be renewed in time. */
    EXPIRED,

    /** It was released, or its lease was revoked or its key deleted. */
    REVOKED,

    /** The server no longer knows the lease. */
    FORGOTTEN,

    /** The server no longer accepts the user. */
    AUTH_FAILED,

    /** This process was paused for too long. */
    PAUSED,

    /** It belongs to the parent process. */
    FORKED,
    ;

    internal companion object {
        fun read(reply: Reply) = valueOf(reply.text().uppercase())
    }
}

/** A lease that the client keeps alive until the session or its client is closed. */
public class Session internal constructor(reply: Reply) : AutoCloseable {
    private val states = MutableStateFlow<SessionState>(SessionState.Active)
    private val handle = Handle(reply.handle, "session")

    /** The session's lease. */
    @get:JvmName("getLease")
    public val lease: LeaseId = reply.lease()

    /** The TTL that the server granted. */
    public val ttl: Duration = reply.duration()

    /** Whether the session is valid. */
    public val state: StateFlow<SessionState> = Followed(handle, states) { it }

    /** How long the session stays valid if no further renewal succeeds. */
    public val remaining: Duration get() = request("Session.remaining").now { duration() }

    internal val isClosed: Boolean get() = handle.isClosed

    init {
        // The running call refers to this object, which therefore needs no other reference.
        handle.follow(::next)
    }

    /** Writes a key that is deleted when the session ends. */
    public suspend fun put(key: String, value: String): PutResult = put(Bytes(key), Bytes(value))

    /** Writes a key that is deleted when the session ends. */
    public suspend fun put(key: Bytes, value: Bytes): PutResult =
        request("Session.put").bytes(key).bytes(value).await { PutResult.read(this) }

    /** Waits until the session is lost or closed, and returns why. */
    public suspend fun lost(): Loss = state.filterIsInstance<SessionState.Lost>().first().cause

    /** Closes the session and deletes the keys that are attached to it. */
    public suspend fun shutdown() {
        if (handle.isClosed) return
        request("Session.close").released(::forget)
    }

    /** Closes the session like [shutdown], but in the background. Its keys are deleted, and the guards that use it are lost. */
    override fun close() {
        // Closing the handle would not be enough while a guard or a call uses the session.
        if (!handle.isClosed) Calls.start(Request("Session.close").long(handle.number)) {}
        forget()
    }

    private fun forget() {
        handle.close()
        enter(SessionState.Lost(Loss.REVOKED))
    }

    /** A request whose first argument is this session. */
    private fun request(method: String) = Request(method).long(handle.get())

    internal fun handle() = handle.get()

    private fun next(reply: Reply?): Request? {
        // It fails only when the last client is closed or the process exits, which revokes the lease.
        if (reply != null) enter(runCatching { reply.read { SessionState.read(this) } }.getOrDefault(SessionState.Lost(Loss.REVOKED)))
        val seen = states.value
        return if (seen is SessionState.Lost) null else Request("Session.changed").long(handle.number).flag(seen == SessionState.Suspect)
    }

    /** A reply that crosses [close] must not undo it. */
    private fun enter(state: SessionState) = states.update { it as? SessionState.Lost ?: state }
}

/** The owner of a lock: a session, or the client's shared session with a TTL. */
internal class Owner(private val session: Session?, private val ttl: Duration?) {
    val hasOwnSession: Boolean get() = session != null

    val hasClosedSession: Boolean get() = session?.isClosed == true

    fun write(request: Request) = request.optional(session) { long(it.handle()) }.limit(ttl)
}
