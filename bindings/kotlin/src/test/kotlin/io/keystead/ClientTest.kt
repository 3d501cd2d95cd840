package io.keystead

import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.async
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.delay
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.produceIn
import kotlinx.coroutines.launch
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertNull
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.io.TempDir
import java.io.File
import java.nio.file.Path
import kotlin.io.path.writeText
import kotlin.time.Duration.Companion.INFINITE
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.minutes
import kotlin.time.Duration.Companion.seconds

class ClientTest(kind: Kind) : Scenarios(kind) {
    private val url = kind.shared.endpoint!!

    @Test
    fun a_client_connects_to_whoever_answers() = scenario {
        val several = Client("http://127.0.0.1:1", url) { deadline = 60.seconds }.closing()
        assertNull(several.get("nothing"))
        val status = several.connectionStatus()
        assertEquals(ConnectionStatus(true, status.since, null, url, 1, 0, status.reconnections, 0), status)
        several.ready(60.seconds)
        assertEquals(listOf(url), several.syncEndpoints())
        val there = several.at(url).closing()
        assertEquals(listOf(url), there.endpoints)
        assertNull(there.get("nothing"))
    }

    @Test
    fun a_profile_supplies_what_is_not_given(@TempDir folder: Path) = scenario {
        assertTrue("cannot use the profile" in failure(ErrorKind.INVALID_ARGUMENT) { Client { profile = folder } }.message.orEmpty())
        folder.resolve("endpoints").writeText("$url\n")
        val profiled = Client { profile = folder }.closing()
        assertEquals(listOf(url), profiled.endpoints)
        assertNull(profiled.withOptions(deadline = 60.seconds).get("nothing"))
        val elsewhere = url.replace("127.0.0.1", "localhost")
        assertEquals(listOf(elsewhere), Client(elsewhere) { profile = folder }.closing().endpoints)
    }

    @Test
    fun a_namespace_sees_nothing_else() = scenario {
        val inner = client.namespace("inner/")
        inner.put("k", "v")
        assertEquals("v", "${client.get("inner/k")?.value}")
        assertEquals(listOf("k"), inner.range(Keys.all).map { "${it.key}" })
    }

    @Test
    fun a_closed_client_says_so() = scenario {
        val closed = Client(url)
        val view = closed.namespace("view/")
        closed.get("k")
        closed.shutdown()
        closed.close()
        assertTrue(closed.closed && view.closed)
        failure(ErrorKind.CLOSED) { closed.get("k") }
        failure(ErrorKind.CLOSED) { view.get("k") }
    }

    @Test
    fun an_interrupted_thread_closes_a_client_and_stays_interrupted() {
        val closed = Client(url)
        Thread.currentThread().interrupt()
        closed.close()
        assertTrue(Thread.interrupted() && closed.closed)
    }

    @Test
    fun a_deadline_may_be_infinite() = scenario {
        val patient = client.withOptions(deadline = INFINITE)
        assertTrue(patient.deadline.inWholeDays > 365)
        assertNull(patient.get("k"))
    }

    @Test
    fun a_deadline_ends_a_call_to_a_member_that_hangs() = scenario {
        val server = kind.start().closing()
        val slow = server.client().closing()
        slow.put("k", "v")
        pause(server.pid!!)
        val hasty = slow.withOptions(deadline = 300.milliseconds, requiresLeader = false)
        assertEquals(Outcome.UNKNOWN, failure(ErrorKind.DEADLINE_EXCEEDED) { hasty.put("k", "w") }.outcome)
        // A cancelled coroutine does not wait for the call.
        val waiting = launch { slow.put("k", "w") }
        delay(50)
        waiting.cancelAndJoin()
        signal(server.pid!!, "CONT")
        assertTrue("${slow.get("k")!!.value}" in listOf("v", "w"))
    }

    @Test
    fun a_service_starts_before_its_cluster() = scenario {
        val server = kind.start().closing()
        server.client().use { it.put("k", "v") }
        server.kill()
        val early = server.client { offlineStart = true }.closing()
        val registration = early.register("api", Endpoint("a:1"))
        val (resolver, cache) = early.resolve("unused").closing() to early.cache(Keys.one("k")).closing()
        val loaded = async { resolver.endpoints.first() }
        // A flow needs no option.
        val events = server.client().closing().watch(Keys.one("k")).produceIn(this)
        assertTrue(events.receive() is WatchEvent.Disconnected)
        assertTrue(registration.state.value is RegistrationState.Lost && loaded.isActive)
        failure(ErrorKind.UNAVAILABLE) { resolver.endpoints.value }
        failure(ErrorKind.UNAVAILABLE) { cache["k"] }

        server.start()
        registration.state.first { it is RegistrationState.Registered }
        assertEquals(emptyList<Endpoint>(), loaded.await())
        until { cache.error == null }
        assertEquals("v", "${cache["k"]?.value}")
        assertTrue(events.receive() is WatchEvent.Resumed)
        events.cancel()
    }

    @Test
    fun nothing_is_left_behind() = scenario(limit = 30.minutes) {
        client.get("k")
        val isLong = System.getenv("KEYSTEAD_TEST_LONG") == "1" && kind != Kind.WITHOUT_DISPATCHER
        val before = objects()
        // Clients, watches and locks together: 2,000 on both servers, or 100,000.
        val rounds = if (isLong) 1700 else 35
        coroutineScope { repeat(10) { worker -> launch(Dispatchers.IO) { repeat(rounds) { openAndClose("$worker") } } } }
        // The views of closed clients are left to the garbage collector.
        until {
            System.gc()
            objects() <= before
        }
    }

    private suspend fun openAndClose(lock: String) {
        Client(url).use { it.namespace("n/") }
        client.openWatch(Keys.one("k")).close()
        client.lock(lock).lock().unlock()
    }
}

/** Pauses a process and waits until all its threads have stopped, which `kill` does not. */
fun pause(process: Long) {
    signal(process, "STOP")
    // A thread that ends meanwhile has no file to read.
    fun runs(thread: File) = runCatching { thread.resolve("stat").readText() }.getOrNull()?.contains(") T ") == false
    while (File("/proc/$process/task").listFiles()!!.any(::runs)) Thread.sleep(1)
}

fun signal(process: Long, name: String) {
    check(ProcessBuilder("kill", "-$name", "$process").start().waitFor() == 0)
}
