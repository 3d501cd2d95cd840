package io.keystead

import com.sun.net.httpserver.HttpServer
import io.keystead.RegistrationState.Failing
import io.keystead.RegistrationState.Lost
import io.keystead.RegistrationState.Registered
import io.keystead.RegistrationState.Removed
import io.keystead.RegistrationState.Withdrawn
import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.channels.Channel
import kotlinx.coroutines.delay
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.launch
import kotlinx.coroutines.withTimeout
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertNotEquals
import org.junit.jupiter.api.Assertions.assertNull
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import java.net.InetSocketAddress
import java.nio.file.Path
import java.time.Instant
import java.util.concurrent.Semaphore
import java.util.concurrent.TimeUnit.HOURS
import java.util.concurrent.atomic.AtomicInteger
import kotlin.time.Duration.Companion.hours
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds
import kotlin.time.measureTime

/** A TTL and a timeout that a busy machine does not reach. */
val LONG = 1.hours

/** Runs often, fails at once and does not time out. */
fun Check.eager() = interval(20.milliseconds).timeout(LONG).failureThreshold(1)

/** Health checks, draining, and the choice of an endpoint. */
class RegistryTest(kind: Kind) : Scenarios(kind) {
    private val endpoint = Endpoint("10.0.0.1:80", """{"zone":"a"}""")

    private suspend fun register(check: Check) = client.register("svc", endpoint, check, LONG).closing()

    private suspend fun healthy() = other.services().flatMap { it.healthy }.map { it.endpoint }

    private fun assertContains(part: String, text: String?) = assertTrue(part in text.orEmpty(), text)

    @Test
    fun an_endpoint_leaves_while_its_check_fails() = scenario {
        // The check runs only when the test has a response for it.
        val responses = Channel<suspend () -> Boolean>()
        val check = Check.suspending { responses.receive()() }.eager().failureThreshold(2).successThreshold(2)
        launch { responses.send { true } }
        val registration = register(check)
        assertTrue(registration.state.value is Registered)
        assertNull(registration.failure)

        // One failure is below the threshold. It has been counted when the next run begins.
        val counted = CompletableDeferred<Unit>()
        responses.send { false }
        responses.send {
            counted.await()
            error("no database")
        }
        assertNull(registration.failure)
        counted.complete(Unit)
        registration.state.first { it == Failing }
        assertEquals("java.lang.IllegalStateException: no database", registration.failure?.reason)
        val (name, passing, failing) = other.services("sv").single()
        assertEquals("svc" to emptyList<RegistryEntry>(), name to passing)
        assertEquals(endpoint to registration.failure, failing.single().let { it.endpoint to it.failure })
        assertEquals(ProcessHandle.current().pid(), failing.single().process?.pid)
        assertTrue(failing.single().failure!!.since > Instant.now().minusSeconds(3600))
        assertEquals(emptyList<ServiceStatus>(), other.services("other"))

        responses.send { withTimeout(1) { awaitCancellation() } }
        until { "Timed out" in registration.failure!!.reason }
        responses.send { true }
        responses.send { false }
        until { registration.failure!!.reason == "the check returned false" }
        repeat(2) { responses.send { true } }
        registration.state.first { it is Registered }
        assertEquals(listOf(endpoint), healthy())
        assertNull(registration.failure)
    }

    @Test
    fun a_check_that_hangs_fails() = scenario {
        val calls = AtomicInteger()
        val deadlock = Semaphore(0)
        val check = Check.blocking {
            if (calls.incrementAndGet() == 1) deadlock.acquireUninterruptibly()
            true
        }
        val registration = register(check.eager().timeout(50.milliseconds))
        assertEquals(Failing, registration.state.value)
        assertContains("did not finish within 50ms", registration.failure?.reason)
        until { calls.get() > 0 }
        delay(300)
        assertEquals(1, calls.get())
        deadlock.release()
        registration.state.first { it is Registered }
    }

    @Test
    fun a_check_is_cancelled_or_interrupted_at_its_timeout() = scenario {
        val (suspending, blocking) = List(2) { AtomicInteger() }
        val checks = listOf(
            Check.suspending { suspending.incrementAndGet() > 1 || awaitCancellation() },
            Check.blocking { blocking.incrementAndGet() > 1 || Semaphore(0).tryAcquire(1, HOURS) },
        )
        for (check in checks) register(check.eager().timeout(50.milliseconds)).state.first { it is Registered }
    }

    @Test
    fun a_check_asks_a_url() = scenario {
        val status = AtomicInteger(503)
        val server = HttpServer.create(InetSocketAddress("127.0.0.1", 0), 0)
        server.createContext("/health") { exchange -> exchange.use { it.sendResponseHeaders(status.get(), -1) } }
        server.start()
        AutoCloseable { server.stop(0) }.closing()
        val address = "127.0.0.1:${server.address.port}"

        val registration = register(Check.url("http://$address/health").eager())
        assertEquals(Failing, registration.state.value)
        assertContains("503", registration.failure?.reason)
        status.set(200)
        registration.state.first { it is Registered }
        assertTrue(register(Check.url("tcp://$address").timeout(LONG)).state.value is Registered)
    }

    @Test
    fun a_wrong_check_is_refused_with_its_cause() = scenario {
        val passing = Check.suspending { true }
        val https = Check.url("https://127.0.0.1:1")
        val wrong = listOf(
            Check.url("ftp://127.0.0.1") to "must begin with http://",
            passing.interval(0.seconds) to "interval",
            passing.timeout(0.seconds) to "timeout",
            passing.failureThreshold(-1) to "failure threshold",
            passing.successThreshold(0) to "success threshold",
            passing.serverName("api") to "TLS",
            passing.insecureSkipVerify() to "TLS",
            https.ca(Path.of("missing-ca.pem")) to "missing-ca.pem",
            https.insecureSkipVerify().identity(Path.of("missing-cert.pem"), Path.of("missing-key.pem")) to "missing-",
        )
        for ((check, cause) in wrong) assertContains(cause, failure(ErrorKind.INVALID_ARGUMENT) { register(check) }.message)
        assertEquals(emptyList<ServiceStatus>(), other.services())
    }

    @Test
    fun a_check_ends_with_its_registration() = scenario {
        val passing = Check.suspending { true }.eager()
        client.get("k")
        other.get("k")
        val before = objects()
        client.register("svc", endpoint, passing).withdraw()
        client.register("svc", endpoint, passing).close()
        failure(ErrorKind.INVALID_ARGUMENT) { client.register("", endpoint, passing) }

        val (began, ended) = List(2) { CompletableDeferred<Unit>() }
        val hanging = Check.suspending {
            began.complete(Unit)
            runCatching { awaitCancellation() }
            ended.complete(Unit)
        }
        val registering = launch { register(hanging.eager()) }
        began.await()
        registering.cancelAndJoin()
        ended.await()

        val registration = kind.shared.client { namespace = "closed/" }.use { it.register("svc", endpoint, passing) }
        registration.state.first { it == Withdrawn }
        registration.close()
        until { objects() <= before }
    }

    @Test
    fun a_drain_withdraws_first_and_then_waits() = scenario {
        val registration = register(Check.suspending { true }.eager())
        failure(ErrorKind.INVALID_ARGUMENT) { registration.drain((-1).seconds) }
        assertEquals(listOf(endpoint), healthy())
        val draining = launch { registration.drain(LONG) }
        registration.state.first { it == Withdrawn }
        assertEquals(emptyList<Endpoint>(), healthy())
        assertNull(registration.failure)
        assertTrue(draining.isActive)
        draining.cancel()
        val second = client.register("svc", endpoint, LONG)
        assertTrue(measureTime { second.drain(200.milliseconds) } >= 200.milliseconds)
    }

    @Test
    fun an_address_stays_while_any_of_its_registrations_does() = scenario {
        val earlier = client.register("svc", endpoint, LONG).closing()
        other.register("svc", endpoint, LONG).withdraw()
        assertEquals(listOf(endpoint), healthy())
        assertTrue(earlier.state.value is Registered)
        other.delete(Keys.prefix("svc/"))
        earlier.state.first { it == Removed }
    }

    @Test
    fun an_exact_resolver_leaves_out_the_services_below() = scenario {
        client.register("svc", endpoint, LONG).closing()
        client.register("svc/admin", Endpoint("10.0.0.2:80"), LONG).closing()
        assertEquals(2, client.resolve("svc").closing().endpoints.value.size)
        assertEquals(listOf(endpoint), client.resolve("svc") { exact = true }.closing().endpoints.value)
    }

    @Test
    fun a_resolver_with_tags_has_only_their_endpoints() = scenario {
        val primary = Endpoint("a:1", """{"zone":"a"}""").withTags("primary", "v2")
        assertEquals(listOf("primary", "v2"), primary.tags())
        for (each in listOf(primary, Endpoint("b:1").withTags("v2"))) client.register("db", each, LONG).closing()
        assertEquals(2, client.resolve("db") { tags = listOf("v2") }.closing().endpoints.value.size)
        assertEquals(listOf(primary), client.resolve("db") { tags = listOf("v2", "primary") }.closing().endpoints.value)
        failure(ErrorKind.INVALID_ARGUMENT) { client.resolve("db") { tags = listOf("") } }
        failure(ErrorKind.INVALID_ARGUMENT) { Endpoint("a:1", "7").withTags("v2") }
    }

    @Test
    fun a_pick_follows_reports_weights_and_zones() = scenario {
        val metadata = mapOf("near" to """{"zone":"a"}""", "far" to """{"weight":2}""", "spare" to """{"weight":0}""")
        for ((address, json) in metadata) client.register("svc", Endpoint(address, json), LONG).closing()
        fun Resolver.picks(how: Pick) = List(200) { pick(how)!!.address }.toSet()

        val anywhere = client.resolve("svc") { avoidFor = 1.milliseconds }.closing()
        assertEquals(metadata.keys, anywhere.picks(Pick.RANDOM))
        assertEquals(setOf("near", "far"), anywhere.picks(Pick.WEIGHTED))
        anywhere.reportFailure("near")
        delay(2)
        assertEquals(metadata.keys, anywhere.picks(Pick.ROUND_ROBIN))

        val local = client.resolve("svc") {
            zone = "a"
            avoidFor = LONG
        }.closing()
        assertEquals(setOf("near"), local.picks(Pick.ROUND_ROBIN))
        local.reportFailure("near")
        assertEquals(setOf("far", "spare"), local.picks(Pick.ROUND_ROBIN))
        assertEquals(3, local.endpoints.value.size)
    }

    @Test
    fun three_branches_cover_all_states() {
        fun describe(state: RegistrationState) = when (state) {
            is Registered -> "registered"
            is Lost -> state.let { (cause) -> "$cause" }
            Withdrawn -> "withdrawn"
        }
        val lost = Lost(Loss.EXPIRED)
        assertEquals(listOf("EXPIRED", "REVOKED", "REVOKED"), listOf(lost, Failing, Removed).map(::describe))
        assertEquals(setOf(Lost(Loss.REVOKED)), setOf(lost.copy(cause = Loss.REVOKED), Failing.copy()))
        assertNotEquals(Lost(Loss.REVOKED), Failing)
        assertNotEquals(Removed, Failing)
    }
}
