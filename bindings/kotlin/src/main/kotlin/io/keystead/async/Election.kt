package io.keystead.async

import io.keystead.KeyValue
import io.keystead.LeaderEvent
import io.keystead.internal.Place
import io.keystead.internal.loggingEnd
import kotlinx.coroutines.runInterruptible
import java.time.Duration
import java.util.concurrent.CompletableFuture
import java.util.concurrent.CompletionStage
import java.util.function.Consumer
import java.util.function.Function

/** An election by name. Go's `concurrency.Election` uses the same elections. */
public class Election internal constructor(private val election: io.keystead.Election) {
    /** The election's name. */
    public val name: String get() = election.name

    /**
     * The same election, whose [keepLeading] keeps campaigning after a refusal that an operator can repair, such as a missing permission or
     * a wrong password. By default it gives up.
     */
    public fun withRetryRefusals(retryRefusals: Boolean): Election = Election(election.withRetryRefusals(retryRefusals))

    /**
     * Campaigns and waits until this candidate is elected. Cancelling the future withdraws the candidate.
     *
     * @param value what observers see, such as the candidate's address
     * @param timeout how long to wait. After it the future fails with [io.keystead.LockTimeoutException].
     */
    @JvmOverloads
    public fun campaign(value: String, timeout: Duration? = null): CompletableFuture<Leadership> =
        acquiring("the leadership of \"$name\"") { Leadership(election.campaign(value, timeout.limit())) }

    /** Runs [body] while leading, and resigns when its stage has completed, as [Guard.hold] does. */
    public fun <T> lead(value: String, body: Function<Leadership, CompletionStage<T>>): CompletableFuture<T> =
        future { election.campaign(value).let { it.holdFor { body.apply(Leadership(it)) } } }

    /**
     * Runs [task] on a thread of the library whenever this candidate leads, until the future is cancelled. The rules are those of
     * [io.keystead.Election.keepLeading].
     *
     * A loss and the cancellation interrupt the task. It blocks and returns no stage, because cancelling a stage would stop no work.
     */
    public fun keepLeading(value: String, task: LeaderTask<Leadership>): CompletableFuture<Void?> {
        val place = Place("the candidacy for \"$name\"")
        return dispatched { loggingEnd(place) { election.keepLeading(value) { runInterruptible { task.lead(Leadership(it)) } } } }
    }

    /** The current leader's key, with the value that it proclaimed last. The result is null if there is no leader. */
    public fun leader(): CompletableFuture<KeyValue?> = future { election.leader() }

    /** Reports the current leader, and every change, until the future is cancelled. */
    public fun observe(listener: Consumer<LeaderEvent>): CompletableFuture<Void?> = election.observe().each(listener)
}

/** The work of a leader, which may block. */
public fun interface LeaderTask<L> {
    /** Works as the leader. It must return or throw soon after its thread is interrupted. Returning hands the leadership over. */
    @Throws(Exception::class)
    public fun lead(leadership: L)
}

/** A held leadership. */
public class Leadership internal constructor(private val leadership: io.keystead.Leadership) : Guard(leadership) {
    /** A number that is higher for each later leader. */
    public val term: Long get() = leadership.term

    /** Changes the value that observers see. Fails with [io.keystead.LockLostException] if this candidate no longer leads. */
    public fun proclaim(value: String): CompletableFuture<Void?> = done { leadership.proclaim(value) }

    /** Resigns the leadership, as [unlock]. */
    public fun resign(): CompletableFuture<Void?> = unlock()
}
