package io.keystead

import io.keystead.internal.Request
import io.keystead.internal.now
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.delay
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import kotlinx.coroutines.withTimeout
import org.junit.jupiter.api.AfterEach
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assumptions.assumeTrue
import org.junit.jupiter.api.TestInfo
import org.junit.jupiter.params.ParameterizedClass
import org.junit.jupiter.params.provider.MethodSource
import java.nio.file.Files
import java.nio.file.Path
import java.util.concurrent.CopyOnWriteArrayList
import java.util.concurrent.atomic.AtomicInteger
import kotlin.coroutines.CoroutineContext
import kotlin.coroutines.EmptyCoroutineContext
import kotlin.time.Duration
import kotlin.time.Duration.Companion.seconds

/** The servers that the scenarios run on, and how their coroutines resume. */
enum class Kind(private val binary: Path?, val context: CoroutineContext = EmptyCoroutineContext) {
    KEYSTEAD(null),
    WITHOUT_DISPATCHER(null, BlockingResumption),

    /** Real etcd, if `tests/oracle/build` has built it. */
    ETCD(Path.of("../../tests/oracle/bin/etcd").toAbsolutePath().normalize()),
    ;

    fun start(): Server {
        assumeTrue(binary == null || Files.exists(binary), "this needs the etcd that tests/oracle/build builds")
        return Server(binary = binary).start()
    }

    /** A server that all tests share. It is closed at the end, because etcd would outlive this process. */
    val shared: Server by lazy { start().also { server -> Runtime.getRuntime().addShutdownHook(Thread { server.close() }) } }
}

/**
 * Only the long run has etcd, and repeats the slow scenarios without a dispatcher. The jar adapts the Rust client, whose own tests run on
 * etcd in every run.
 */
fun kinds(test: TestInfo): List<Kind> = when {
    !System.getenv("KEYSTEAD_TEST_LONG").isNullOrEmpty() -> Kind.entries
    "slow" in test.tags -> listOf(Kind.KEYSTEAD)
    else -> Kind.entries - Kind.ETCD
}

/** Scenarios of `bindings/api.toml`, each a test of the same name. Every test has a namespace of its own. */
@ParameterizedClass(name = "{0}")
@MethodSource("io.keystead.ScenariosKt#kinds")
abstract class Scenarios(protected val kind: Kind) {
    private val namespace = "kotlin-${NUMBERS.incrementAndGet()}/"
    private val opened = CopyOnWriteArrayList<AutoCloseable>()

    protected val client: Client by lazy(::connect)

    /** A second client with the same namespace. */
    protected val other: Client by lazy(::connect)

    private fun connect() = kind.shared.client { namespace = this@Scenarios.namespace }.closing()

    protected fun scenario(limit: Duration = LIMIT, body: suspend CoroutineScope.() -> Unit) =
        io.keystead.scenario(limit) { withContext(kind.context, body) }

    /** Closes this after the test. */
    protected fun <T : AutoCloseable> T.closing(): T = apply { opened += this }

    @AfterEach
    fun closeAll() = opened.asReversed().forEach { it.close() }
}

private val NUMBERS = AtomicInteger()

/** It allows for a busy machine. */
private val LIMIT = 120.seconds

/** Runs a test that must not hang. */
fun scenario(limit: Duration = LIMIT, body: suspend CoroutineScope.() -> Unit) = runBlocking { withTimeout(limit, body) }

suspend fun until(condition: suspend () -> Boolean) {
    while (!condition()) delay(10)
}

/** The number of native objects that are open. */
fun objects() = Request("Objects.count").now { long() }

suspend fun failure(kind: ErrorKind, call: suspend () -> Unit): KeysteadException {
    try {
        call()
    } catch (failed: KeysteadException) {
        assertEquals(kind, failed.kind, failed.message)
        return failed
    }
    throw AssertionError("it did not fail")
}
