package io.keystead

import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Tag
import org.junit.jupiter.api.Test
import kotlin.time.Duration.Companion.seconds

/** Scenarios with a second JVM, which checks how native code uses it. */
@Tag("slow")
class ProcessTest(kind: Kind) : Scenarios(kind) {
    private val url = kind.shared.endpoint!!

    private fun jvm(program: String): Process {
        val java = ProcessHandle.current().info().command().get()
        val arguments = listOf("-Xcheck:jni", "-cp", System.getProperty("java.class.path"), "io.keystead.Programs", program, url)
        return ProcessBuilder(listOf(java) + arguments).redirectErrorStream(true).start()
    }

    /** The rest of what a program prints. `-Xcheck:jni` warns about JNA's own start, but must not about our functions. */
    private fun end(process: Process): List<String> {
        val printed = process.inputReader().readLines()
        assertEquals(0, process.waitFor(), printed.joinToString("\n"))
        assertFalse(printed.any { "at io.keystead." in it && "(Native Method)" in it }, printed.joinToString("\n"))
        return printed
    }

    @Test
    fun a_holder_that_is_frozen_is_told_before_it_writes() = scenario {
        val holder = jvm("hold")
        try {
            val lines = holder.inputReader()
            while (lines.readLine() != "held") check(holder.isAlive)
            pause(holder.pid())
            val lock = kind.shared.client { namespace = "frozen/" }.closing()
            lock.lock("x").lock(60.seconds).put("data", "fresh")
            signal(holder.pid(), "CONT")
            holder.outputWriter().apply { newLine() }.flush()
            val printed = end(holder)
            assertTrue("held: false" in printed && "refused" in printed, printed.joinToString("\n"))
            assertEquals("fresh", "${lock.get("data")?.value}")
        } finally {
            holder.destroyForcibly()
        }
    }

    @Test
    fun an_exit_with_calls_under_way_is_clean() = scenario {
        end(jvm("exit"))
        // The lease of the ended process was revoked.
        val client = kind.shared.client { namespace = "exit/" }.closing()
        client.lock("x").lock(5.seconds).unlock()
    }
}

/** What the other JVM runs. */
object Programs {
    @JvmStatic
    fun main(args: Array<String>): Unit = runBlocking {
        when (args[0]) {
            "hold" -> hold(Client(args[1]) { namespace = "frozen/" })
            else -> exit(Client(args[1]) { namespace = "exit/" })
        }
    }

    private suspend fun hold(client: Client) {
        val guard = client.lock("x", ttl = 5.seconds).lock()
        println("held")
        readln()
        println("held: ${guard.held}")
        try {
            guard.put("data", "stale")
        } catch (_: LockLostException) {
            println("refused")
        }
        client.close()
    }

    private suspend fun exit(client: Client) = kotlinx.coroutines.coroutineScope {
        val guard = client.lock("x", ttl = 600.seconds).lock()
        repeat(100) { launch { while (guard.held) client.put("k", "v") } }
        client.get("k")
        Runtime.getRuntime().exit(0)
    }
}
