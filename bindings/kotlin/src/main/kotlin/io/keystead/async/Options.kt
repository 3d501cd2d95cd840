package io.keystead.async

import io.keystead.KeyValue
import io.keystead.Keys
import io.keystead.Revision
import kotlinx.coroutines.flow.Flow
import java.time.Duration
import kotlin.time.toKotlinDuration

/** The options of a new client. What is null has the client's default, or the value of the `ETCDCTL_*` variable with `fromEnv`. */
public class ClientOptions internal constructor() : io.keystead.ClientOptions() {
    /** How long a call may take, 10 seconds by default. */
    public fun setDeadline(deadline: Duration) {
        this.deadline = deadline.toKotlinDuration()
    }

    /** How long connecting may take. */
    public fun setDialTimeout(timeout: Duration) {
        dialTimeout = timeout.toKotlinDuration()
    }

    /** How often the client asks the members for their endpoints. */
    public fun setSyncInterval(interval: Duration) {
        syncInterval = interval.toKotlinDuration()
    }
}

/** The options of a scan. */
public class ScanOptions internal constructor() {
    /** Reads the state at this revision instead of the newest. */
    public var revision: Long = 0

    /** The most keys of a page. 0 lets the client choose. */
    public var page: Long = 0

    /** Leaves the values out. */
    public var keysOnly: Boolean = false

    /** Lets one member respond with what it has, which may be old. */
    public var serializable: Boolean = false

    internal fun scan(client: io.keystead.Client, keys: Keys): Flow<KeyValue> =
        client.scan(keys, Revision(revision), page, keysOnly, serializable)
}

/** What holds a lock: a session, or the client's shared session, which lasts for 10 seconds after this process has died. */
public class Owner private constructor(internal val session: io.keystead.Session?, internal val ttl: kotlin.time.Duration?) {
    override fun equals(other: Any?): Boolean = other is Owner && fields() == other.fields()

    override fun hashCode(): Int = fields().hashCode()

    private fun fields() = listOf(session, ttl)

    public companion object {
        /** The client's shared session, which is the default. */
        @JvmField
        public val SHARED: Owner = Owner(null, null)

        /** This session. */
        @JvmStatic
        public fun session(session: Session): Owner = Owner(session.session, null)

        /** The client's shared session of this TTL. */
        @JvmStatic
        public fun ttl(ttl: Duration): Owner = Owner(null, ttl.toKotlinDuration())
    }
}
