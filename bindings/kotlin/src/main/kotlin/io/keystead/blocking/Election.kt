package io.keystead.blocking

import io.keystead.KeyValue
import io.keystead.async.LeaderTask
import io.keystead.async.limit
import java.time.Duration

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
     * Campaigns and waits until this candidate is elected. An interrupt withdraws the candidate.
     *
     * @param value what observers see, such as the candidate's address
     * @param timeout how long to wait. After it this throws [io.keystead.LockTimeoutException].
     */
    @JvmOverloads
    public fun campaign(value: String, timeout: Duration? = null): Leadership =
        Leadership(blocking { election.campaign(value, timeout.limit()) })

    /**
     * Runs [task] on a thread of the library whenever this candidate leads, until the candidacy or the client is closed. Returns at once.
     * A loss interrupts the task. The other rules are those of [io.keystead.Election.keepLeading].
     */
    public fun keepLeading(value: String, task: LeaderTask<Leadership>): Candidacy = Candidacy(election, value, task)

    /** The current leader's key, with the value that it proclaimed last. Null if there is no leader. */
    public fun leader(): KeyValue? = reading { election.leader() }
}

/** A held leadership. Closing it resigns. */
public class Leadership internal constructor(private val leadership: io.keystead.Leadership) : Guard(leadership) {
    /** A number that is higher for each later leader. */
    public val term: Long get() = leadership.term

    /** Changes the value that observers see. Throws [io.keystead.LockLostException] if this candidate no longer leads. */
    public fun proclaim(value: String): Unit = blocking { leadership.proclaim(value) }
}
