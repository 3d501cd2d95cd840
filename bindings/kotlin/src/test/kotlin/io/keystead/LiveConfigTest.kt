package io.keystead

import kotlinx.coroutines.async
import kotlinx.coroutines.awaitAll
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import java.util.concurrent.CopyOnWriteArrayList

class LiveConfigTest(kind: Kind) : Scenarios(kind) {
    private fun parse(value: Bytes) = value.toString().toInt()

    private suspend fun LiveConfig<Int>.reaches(workers: Int, kind: ErrorKind?) = until { current == workers && error?.kind == kind }

    @Test
    fun a_configuration_keeps_its_last_good_value() = scenario {
        val parsed = CopyOnWriteArrayList<String>()
        val changes = CopyOnWriteArrayList<Int>()
        other.put("workers", "4")
        val config = client.config<Int>("workers", onChange = { changes += it }) { parse(it.also { parsed += "$it" }) }
        assertEquals(4 to null, config.current to config.error)

        other.put("workers", "secret")
        config.reaches(4, ErrorKind.INVALID_ARGUMENT)
        assertTrue(config.error?.cause is NumberFormatException && "secret" !in config.error?.message.orEmpty())
        other.put("workers", "secret")
        other.delete("workers")
        config.reaches(4, ErrorKind.NOT_FOUND)
        other.put("workers", "8")
        config.reaches(8, null)
        until { changes.isNotEmpty() }
        assertEquals(listOf("4", "secret", "8") to listOf(8), parsed to changes)

        config.close()
        config.reaches(8, ErrorKind.CLOSED)
    }

    @Test
    fun configurations_that_open_at_once_all_start_with_the_stored_value() = scenario {
        other.put("workers", "4")
        repeat(3) {
            val opening = List(500) { async { client.config("workers", default = 1, parse = ::parse).use { it.current } } }
            assertEquals(setOf(4), opening.awaitAll().toSet())
        }
    }

    @Test
    fun a_bad_first_value_fails_with_its_key_unless_there_is_a_default() = scenario {
        for (kind in listOf(ErrorKind.NOT_FOUND, ErrorKind.INVALID_ARGUMENT)) {
            assertTrue("workers" in failure(kind) { client.config("workers", parse = ::parse) }.message.orEmpty())
            client.config("workers", default = 1, parse = ::parse).use { assertEquals(1 to kind, it.current to it.error?.kind) }
            other.put("workers", "many")
        }
    }

    @Test
    fun a_configuration_needs_a_default_to_start_during_an_outage_and_ends_with_its_client() = scenario {
        val offline = Client("http://127.0.0.1:1") { offlineStart = true }.closing()
        assertTrue("workers" in failure(ErrorKind.UNAVAILABLE) { offline.config("workers", parse = ::parse) }.message.orEmpty())
        val config = offline.config("workers", default = 1, parse = ::parse).closing()
        config.reaches(1, ErrorKind.UNAVAILABLE)
        offline.close()
        config.reaches(1, ErrorKind.CLOSED)
    }
}
