package io.keystead

import io.keystead.internal.Request
import java.nio.file.Path
import kotlin.time.Duration

/** The options of a new client. What is null has the client's default, or the value of the `ETCDCTL_*` variable with [fromEnv]. */
public open class ClientOptions internal constructor() {
    /** Takes what is missing here, endpoints included, from `KEYSTEAD_PROFILE` and the variables that etcdctl reads. */
    public var fromEnv: Boolean = false

    /** A directory with endpoints and certificates, for what is missing here. With it, no variable is read. */
    public var profile: Path? = null

    /** The user's name. Needs a [password]. */
    public var user: String? = null

    /** The user's password. */
    public var password: String? = null

    /** A file with the certificates of the certificate authorities that the client trusts. */
    public var ca: Path? = null

    /** A file with the client's certificate. Needs a [key]. */
    public var cert: Path? = null

    /** A file with the key of [cert]. */
    public var key: Path? = null

    /** The name that the server's certificate must have, if it is not that of the endpoint. */
    public var serverName: String? = null

    /** Accepts any certificate of a server. Anybody can then pretend to be the server. */
    public var insecureSkipVerify: Boolean? = null

    /** A prefix that the client puts before every key. */
    public var namespace: String? = null

    /** How long a call may take, 10 seconds by default. */
    public var deadline: Duration? = null

    /** Fails calls to a member without a leader at once. */
    public var requiresLeader: Boolean? = null

    /** How long connecting may take. */
    public var dialTimeout: Duration? = null

    /** How often the client asks the members for their endpoints. */
    public var syncInterval: Duration? = null

    /** Name servers for `srv://` endpoints, such as `10.0.0.2:53`. */
    public var nameservers: List<String> = emptyList()

    /**
     * Registrations, resolvers, caches and watches also start while the cluster is down. Reading a resolver or a cache fails with
     * [ErrorKind.UNAVAILABLE] until it is loaded.
     */
    public var offlineStart: Boolean = false

    /** A client with a session keeps a spare connection to a second member. Turn it off for a proxy with a connection limit. */
    public var spareConnection: Boolean = true

    internal fun request(endpoints: List<String>) = Request("Client.open")
        .optional(endpoints.takeIf { it.isNotEmpty() || !fromEnv }) { texts(it) }
        .flag(fromEnv)
        .optional(user) { text(it) }
        .optional(password) { text(it) }
        .optional(ca) { text(it.toString()) }
        .optional(cert) { text(it.toString()) }
        .optional(key) { text(it.toString()) }
        .optional(serverName) { text(it) }
        .optional(insecureSkipVerify) { flag(it) }
        .optional(namespace) { text(it) }
        .optional(deadline) { duration(it) }
        .optional(requiresLeader) { flag(it) }
        .optional(dialTimeout) { duration(it) }
        .limit(syncInterval)
        .texts(nameservers)
        .optional(profile) { text(it.toString()) }
        .flag(spareConnection)
        .flag(offlineStart)
}
