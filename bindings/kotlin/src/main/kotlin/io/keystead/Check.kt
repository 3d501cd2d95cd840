package io.keystead

import io.keystead.internal.CheckRunner
import io.keystead.internal.Reply
import io.keystead.internal.Request
import kotlinx.coroutines.runInterruptible
import java.nio.file.Path
import java.time.Instant
import java.util.concurrent.Callable
import kotlin.time.Duration
import kotlin.time.toKotlinDuration

/**
 * A health check for [Client.register]. The endpoint is in the registry only while its check passes.
 *
 * ```
 * Check.url("http://127.0.0.1:8080/health").interval(1.seconds)
 * Check.suspending { worker.ping() }.failureThreshold(1)
 * ```
 *
 * A check is immutable and may serve several registrations: each method returns a changed copy. `register` refuses a wrong URL or option
 * with [ErrorKind.INVALID_ARGUMENT].
 */
public class Check private constructor(private val probe: Probe, private val options: Options = Options()) {
    /** The time from the start of one run to the start of the next, 2 seconds by default. Runs never overlap. */
    public fun interval(interval: Duration): Check = Check(probe, options.copy(interval = interval))

    /** Sets the interval, as the function above. */
    public fun interval(interval: java.time.Duration): Check = interval(interval.toKotlinDuration())

    /** A run that takes longer has failed, 2 seconds by default. */
    public fun timeout(timeout: Duration): Check = Check(probe, options.copy(timeout = timeout))

    /** Sets the timeout, as the function above. */
    public fun timeout(timeout: java.time.Duration): Check = timeout(timeout.toKotlinDuration())

    /** The endpoint leaves after this many failed runs in a row, 3 by default. */
    public fun failureThreshold(runs: Int): Check = Check(probe, options.copy(failureThreshold = runs))

    /** The endpoint returns after this many passed runs in a row, 1 by default. */
    public fun successThreshold(runs: Int): Check = Check(probe, options.copy(successThreshold = runs))

    /** For a URL with TLS: a file with the certificates of the certificate authorities to trust. */
    public fun ca(file: Path): Check = Check(probe, options.copy(ca = file))

    /** For a URL with TLS: the files of a client certificate and its key. */
    public fun identity(cert: Path, key: Path): Check = Check(probe, options.copy(cert = cert, key = key))

    /** For a URL with TLS: the name that the server's certificate must have, if it is not the URL's host. */
    public fun serverName(name: String): Check = Check(probe, options.copy(serverName = name))

    /** For a URL with TLS: accepts any certificate. */
    public fun insecureSkipVerify(): Check = Check(probe, options.copy(insecureSkipVerify = true))

    /** Adds the check to [request], which [send] then sends. A function runs from now on, until its registration has failed or ended. */
    internal suspend fun <T> attach(request: Request, send: suspend () -> T): T = when (probe) {
        is Probe.Url -> {
            options.write(request.flag(true).text(probe.url))
            send()
        }
        is Probe.Function -> {
            val runner = CheckRunner(options.write(Request("Check.function")), probe.passes)
            request.flag(false).long(runner.number)
            runCatching { send() }.onFailure { runner.cancel() }.getOrThrow()
        }
    }

    override fun equals(other: Any?): Boolean = other is Check && fields() == other.fields()

    override fun hashCode(): Int = fields().hashCode()

    private fun fields() = listOf(probe, options)

    private sealed interface Probe {
        data class Url(val url: String) : Probe

        class Function(val passes: suspend () -> Boolean) : Probe
    }

    private data class Options(
        val interval: Duration? = null,
        val timeout: Duration? = null,
        val failureThreshold: Int? = null,
        val successThreshold: Int? = null,
        val ca: Path? = null,
        val cert: Path? = null,
        val key: Path? = null,
        val serverName: String? = null,
        val insecureSkipVerify: Boolean = false,
    ) {
        fun write(request: Request) = request
            .optional(interval) { duration(it) }
            .optional(timeout) { duration(it) }
            .optional(failureThreshold) { long(it.toLong()) }
            .optional(successThreshold) { long(it.toLong()) }
            .optional(ca) { text(it.toString()) }
            .optional(cert) { text(it.toString()) }
            .optional(key) { text(it.toString()) }
            .optional(serverName) { text(it) }
            .flag(insecureSkipVerify)
    }

    public companion object {
        /** Asks a server at an `http://`, `https://`, `tcp://`, `grpc://HOST:PORT/SERVICE` or `grpcs://` URL. */
        @JvmStatic
        public fun url(url: String): Check = Check(Probe.Url(url))

        /**
         * Calls [passes] on a thread of the library. The run fails if it returns false or throws, and the exception is the reason.
         *
         * At the timeout the call is cancelled. The function is not called again until that call has ended.
         */
        @JvmSynthetic
        public fun suspending(passes: suspend () -> Boolean): Check = Check(Probe.Function(passes))

        /**
         * Calls [passes], which may block, on a thread of the library. The run fails if it returns false or throws, and the exception is
         * the reason.
         *
         * At the timeout the thread is interrupted. The function is not called again until that call has ended.
         */
        @JvmStatic
        public fun blocking(passes: Callable<Boolean>): Check = suspending { runInterruptible { passes.call() } }
    }
}

/** Why an endpoint is failing. [since] is when it began to count as failing, in whole seconds by the clock of its host. */
public data class CheckFailure(val reason: String, val since: Instant) {
    internal companion object {
        fun read(reply: Reply) = CheckFailure(reply.text(), Instant.ofEpochSecond(reply.long()))
    }
}
