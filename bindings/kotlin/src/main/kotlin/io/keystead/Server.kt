package io.keystead

import io.keystead.internal.Handle
import io.keystead.internal.Request
import io.keystead.internal.now
import java.nio.file.Path
import kotlin.time.Duration
import kotlin.time.Duration.Companion.minutes

/**
 * A member for scripts and tests, on free ports of this machine. It stops when it is closed and when this process exits. Its methods block.
 *
 * ```
 * Server().use { server ->
 *     server.start()
 *     server.client().use { client -> runBlocking { client.put("greeting", "hello") } }
 * }
 * ```
 *
 * @param directory the data directory, which is kept; by default a temporary one
 * @param binary the program; by default that of the environment variable `KEYSTEAD_BIN`, or `keystead` on the path. A program named `etcd`
 * works too.
 * @param arguments more arguments for `keystead serve`
 * @param environment more environment variables
 */
public class Server @JvmOverloads constructor(
    directory: Path? = null,
    binary: Path? = null,
    arguments: List<String> = emptyList(),
    environment: Map<String, String> = emptyMap(),
    startTimeout: Duration = 1.minutes,
) : AutoCloseable {
    private val handle = Handle(
        Request("Server.new")
            .optional(directory) { text(it.toString()) }
            .optional(binary) { text(it.toString()) }
            .texts(arguments)
            .list(environment.entries) { text(it.key).text(it.value) }
            .duration(startTimeout)
            .now { handle },
        "server",
    )

    /** The member's client URL. Null before the first start and after the end. */
    public val endpoint: String? get() = request("Server.endpoint").now { optional { text() } }

    /** The data directory. Null before the first start and after the end. */
    public val directory: Path? get() = request("Server.directory").now { optional { Path.of(text()) } }

    /** The member's process id. Null if it is not running. */
    public val pid: Long? get() = request("Server.pid").now { optional { long() } }

    /** The member's log as lines of JSON. */
    public val log: String get() = request("Server.log").now { text() }

    /** Starts the member and returns when it serves clients. Later starts use the same ports and data. */
    public fun start(): Server = apply { request("Server.start").now { } }

    /** Stops the member, which keeps its ports and data. */
    public fun stop(): Unit = request("Server.stop").now { }

    /** Kills the member, like a crash. It keeps its ports and data. */
    public fun kill(): Unit = request("Server.kill").now { }

    /** A new client of this member. */
    public fun client(options: ClientOptions.() -> Unit = {}): Client =
        Client(endpoint ?: throw KeysteadException(ErrorKind.UNAVAILABLE, "the server was not started"), options = options)

    /** Stops the member, and deletes a temporary data directory. */
    override fun close() {
        if (!handle.isClosed) request("Server.close").now { }
        handle.close()
    }

    private fun request(method: String) = Request(method).long(handle.get())
}
