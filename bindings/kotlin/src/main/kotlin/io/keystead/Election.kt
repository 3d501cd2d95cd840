package io.keystead

import io.keystead.internal.Connection
import io.keystead.internal.Handle
import io.keystead.internal.Reply
import io.keystead.internal.Request
import io.keystead.internal.await
import io.keystead.internal.done
import io.keystead.internal.now
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.flow
import kotlin.time.Duration

/** An election by name. Go's `concurrency.Election` uses the same elections. */
public class Election internal constructor(
    private val client: Client,
    public val name: String,
    private val owner: Owner,
    private val retryRefusals: Boolean = false,
) {
    /**
     * The same election, whose [keepLeading] keeps campaigning after a refusal that an operator can repair, such as a missing permission or
     * a wrong password. By default it throws that error.
     */
    public fun withRetryRefusals(retryRefusals: Boolean): Election = Election(client, name, owner, retryRefusals)

    /**
     * Campaigns and waits until this candidate is elected. A cancelled coroutine withdraws the candidate.
     *
     * @param value what observers see, such as the candidate's address
     * @throws LockTimeoutException if it was not elected in time
     */
    public suspend fun campaign(value: String, timeout: Duration = Duration.INFINITE): Leadership {
        val leak = client.guardLeak("the leadership of \"$name\"")
        return request("Election.campaign").text(value).limit(timeout).await { Leadership(client, this, leak) }
    }

    /** Runs [body] while leading, and then resigns. If the leadership is lost, [body] is cancelled and this throws [LockLostException]. */
    public suspend fun <T> lead(value: String, body: suspend CoroutineScope.(Leadership) -> T): T =
        holding(campaign(value), body = body)

    /**
     * Runs [body] whenever this candidate leads, until the coroutine is cancelled.
     *
     * A lost leadership cancels [body]. When [body] has ended in any way, the candidate resigns, waits a second and campaigns again.
     * Exceptions of [body], losses and outages are logged. The manual's page on locks has the rules that all languages share.
     *
     * @throws KeysteadException if another campaign cannot succeed: the client is closed, the election's own session has ended, or the
     * server refuses the arguments. Without [withRetryRefusals], also if the server refuses the user.
     */
    public suspend fun keepLeading(value: String, body: suspend CoroutineScope.(Leadership) -> Unit): Nothing =
        Campaigns(client, this, owner, retryRefusals).run(value, body)

    /** The current leader's key, with the value that it proclaimed last. Null if there is no leader. */
    public suspend fun leader(): KeyValue? = request("Election.leader").await { optional { KeyValue.read(this) } }

    /** Who leads now, and every change. */
    public fun observe(): Flow<LeaderEvent> = flow {
        Handle(request("Election.observe").now { handle }, "observer").use { observer ->
            while (true) emit(Request("Election.next").long(observer.get()).limit(null).await { LeaderEvent.read(this) })
        }
    }

    override fun toString(): String = "Election $name"

    private fun request(method: String) = owner.write(client.request(method).text(name))
}

/** A held leadership. */
public class Leadership internal constructor(client: Client, reply: Reply, leak: Connection.Leak) : Guard(client, reply, leak) {
    /** A number that is higher for each later leader. */
    public val term: Long get() = fencingToken

    /**
     * Changes the value that observers see.
     *
     * @throws LockLostException if this candidate no longer leads
     */
    public suspend fun proclaim(value: String): Unit = request("Guard.proclaim").text(value).done()

    /**
     * Resigns the leadership. Resigning again does nothing.
     *
     * @throws LockLostException if it had been lost before
     */
    public suspend fun resign(): Unit = unlock()
}

/** What an observer of an election sees. */
public sealed interface LeaderEvent {
    /** This candidate leads, with this value. */
    public data class Leader(val kv: KeyValue) : LeaderEvent

    /** No candidate leads. */
    public data object NoLeader : LeaderEvent

    /** The observer is not connected, so the last leader may have changed. */
    public data object Disconnected : LeaderEvent

    public companion object {
        internal fun read(reply: Reply): LeaderEvent = when (val kind = reply.text()) {
            "leader" -> Leader(KeyValue.read(reply))
            "no_leader" -> NoLeader
            "disconnected" -> Disconnected
            else -> throw KeysteadException.mismatch(kind)
        }
    }
}
