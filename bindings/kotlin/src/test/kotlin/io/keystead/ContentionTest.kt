package io.keystead

import io.etcd.jetcd.ByteSequence
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.future.await
import kotlinx.coroutines.launch
import kotlinx.coroutines.runInterruptible
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assumptions.assumeTrue
import org.junit.jupiter.api.Tag
import org.junit.jupiter.api.Test
import java.nio.file.Files
import java.nio.file.Path
import io.etcd.jetcd.Client as Jetcd

/**
 * Workers in four languages read a counter and write the next number while they hold one lock. If two of them ever held it at once, a count
 * would be missing.
 */
@Tag("slow")
class ContentionTest(kind: Kind) : Scenarios(kind) {
    private val url = kind.shared.endpoint!!

    @Test
    fun a_lock_has_one_holder_among_clients_of_four_languages() = scenario {
        val go = Path.of("../../tests/oracle/bin/concurrency")
        assumeTrue(Files.exists(go), "this needs the Go program that tests/oracle/build builds")
        assumeTrue(run("python3", "-c", "import keystead") == 0, "this needs a python3 with the package keystead")
        val plain = kind.shared.client().closing()
        plain.delete(COUNTER)
        coroutineScope {
            launch { assertEquals(0, run("$go", "-endpoint", url, "-contend", "lock", "-workers", "$WORKERS", "-rounds", "$ROUNDS")) }
            launch { assertEquals(0, run("python3", "src/test/resources/contend.py", url, "$WORKERS", "$ROUNDS")) }
            repeat(WORKERS) {
                launch { countWithJetcd() }
                launch { count() }
            }
        }
        assertEquals("${4 * WORKERS * ROUNDS}", "${plain.get(COUNTER)?.value}")
    }

    private suspend fun count() = kind.shared.client().use { client ->
        repeat(ROUNDS) {
            client.lock(LOCK).withLock { client.put(COUNTER, next(client.get(COUNTER)?.value)) }
        }
    }

    private suspend fun countWithJetcd() = Jetcd.builder().endpoints(url).build().use { client ->
        val (lock, counter) = listOf(LOCK, COUNTER).map { ByteSequence.from(it.toByteArray()) }
        // It outlives the test, so it is not renewed.
        val lease = client.leaseClient.grant(600).await().id
        repeat(ROUNDS) {
            val held = client.lockClient.lock(lock, lease).await().key
            val now = client.kvClient.get(counter).await().kvs.firstOrNull()?.value
            client.kvClient.put(counter, ByteSequence.from(next(now).toByteArray())).await()
            client.lockClient.unlock(held).await()
        }
        client.leaseClient.revoke(lease).await()
    }

    private fun next(counter: Any?) = "${(counter?.toString()?.toInt() ?: 0) + 1}"

    /** Runs a program and returns its exit code. */
    private suspend fun run(vararg command: String): Int {
        val process = ProcessBuilder(*command).redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.INHERIT).start()
        try {
            return runInterruptible(Dispatchers.IO) { process.waitFor() }
        } finally {
            process.destroyForcibly()
        }
    }

    private companion object {
        /** The names that `tests/oracle/concurrency` uses. */
        const val LOCK = "contended/lock"
        const val COUNTER = "contended/lock-counter"
        const val WORKERS = 2
        const val ROUNDS = 20
    }
}
