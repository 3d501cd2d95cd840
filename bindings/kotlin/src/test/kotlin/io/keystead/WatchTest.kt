package io.keystead

import io.keystead.internal.Abandonable
import kotlinx.coroutines.async
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.take
import kotlinx.coroutines.flow.toList
import kotlinx.coroutines.flow.transformWhile
import kotlinx.coroutines.future.await
import kotlinx.coroutines.withTimeoutOrNull
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertNull
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import java.util.concurrent.TimeUnit.MICROSECONDS
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds

class WatchTest(kind: Kind) : Scenarios(kind) {
    @Test
    fun a_watch_tells_every_change_in_order() = scenario {
        val watch = client.openWatch(Keys.prefix("k/")) { prevKv = true }.closing()
        // A reader that gives up loses nothing.
        assertNull(withTimeoutOrNull(20.milliseconds) { watch.nextBatch() })
        client.put("k/a", "1")
        client.put("k/a", "2")
        client.delete("k/a")
        val changes = watch.events().changes().take(3).toList()
        assertEquals(listOf("1", "2", ""), changes.map { "${it.value}" })
        assertEquals(listOf(false, false, true), changes.map { it.deleted })
        assertEquals("1", "${changes[1].prevKv?.value}")
        assertTrue(watch.lag().connected && watch.lag().revision >= changes[2].kv.modRevision)
        watch.close()
        assertEquals(emptyList<WatchEvent>(), watch.nextBatch())
    }

    @Test
    fun most_keys_is_an_alias_of_max_keys() {
        assertEquals(7L, WatchOptions(Keys.one("k")).apply { mostKeys = 7 }.maxKeys)
        assertEquals(7L, WatchOptions(Keys.one("k")).apply { maxKeys = 7 }.mostKeys)
    }

    @Test
    fun a_batch_whose_future_has_ended_goes_to_the_next_reader() = scenario {
        val watch = client.openWatch(Keys.one("k")).closing()
        val cancelled = Batch().apply { cancel(true) }
        val timedOut = Batch().apply { complete(emptyList()) }
        for (ended in listOf(cancelled, timedOut)) {
            val revision = client.put("k", "1").revision
            watch.batchFor(ended)
            val batch = io.keystead.async.Watch(watch).nextBatch().await()
            assertEquals(listOf(revision), batch.map { (it as WatchEvent.Changes).revision })
        }
    }

    @Test
    fun an_error_whose_future_has_ended_goes_to_the_next_reader() = scenario {
        val first = client.put("k", "1").revision
        client.compact(client.put("k", "2").revision)
        val watch = client.openWatch(Keys.one("k")) {
            startRevision = first
            onGap = OnGap.FAIL
        }.closing()
        failure(ErrorKind.COMPACTED) { watch.batchFor(Batch().apply { complete(emptyList()) }) }
        failure(ErrorKind.COMPACTED) { watch.nextBatch() }
        assertEquals(emptyList<WatchEvent>(), watch.events().toList())
    }

    @Test
    fun timeouts_of_futures_lose_no_event() = scenario {
        val watch = io.keystead.async.Watch(client.openWatch(Keys.one("k"))).closing()
        val revisions = async { List(300) { client.put("k", "1").revision } }
        val told = mutableListOf<Revision>()
        var micros = 0L
        while (!revisions.isCompleted || told.lastOrNull() != revisions.await().last()) {
            val batch = watch.nextBatch().completeOnTimeout(emptyList(), micros++ % 2000, MICROSECONDS).await()
            told += batch.map { (it as WatchEvent.Changes).revision }
        }
        assertEquals(revisions.await(), told)
    }

    @Test
    fun progress_is_told_to_those_who_ask() = scenario {
        val watch = client.openWatch(Keys.one("k")) { progress = true }.closing()
        val revision = client.put("k", "1").revision
        val last = watch.events().first { it is WatchEvent.Changes } as WatchEvent.Changes
        assertEquals(revision, last.revision)
    }

    @Test
    fun requested_progress_follows_the_earlier_changes() = scenario {
        val watch = client.openWatch(Keys.one("k")).closing()
        val reading = async { watch.events().take(2).toList() }
        client.put("k", "1")
        val written = client.put("other", "1").revision
        val revision = watch.requestProgress()
        val (changes, progress) = reading.await()
        assertTrue(changes is WatchEvent.Changes)
        assertTrue(revision in written..(progress as WatchEvent.Progress).revision)
    }

    @Test
    fun a_restart_below_an_idle_watch_loses_nothing() = scenario {
        val server = kind.start().closing()
        val own = server.client { deadline = 60.seconds }.closing()
        val watch = own.openWatch(Keys.prefix("k/")).closing()
        own.put("k/1", "before")
        val told = mutableListOf(watch.events().first())
        server.kill()
        while (told.last() !is WatchEvent.Disconnected) told += watch.nextBatch()
        server.start()
        own.put("k/2", "after")
        while (told.count { it is WatchEvent.Changes } < 2) told += watch.nextBatch()
        val keys = told.filterIsInstance<WatchEvent.Changes>().flatMap { it.changes }.map { "${it.key}" }
        assertEquals(listOf("k/1", "k/2"), keys)
        assertTrue(told.indexOfFirst { it is WatchEvent.Disconnected } < told.indexOfFirst { it is WatchEvent.Resumed })
    }

    @Test
    fun history_that_is_gone_is_told_as_the_state() = scenario {
        val first = client.put("k", "1").revision
        client.compact(client.put("k", "2").revision)
        val reset = client.watch(Keys.one("k")) { startRevision = first }.first() as WatchEvent.Reset
        assertEquals(ResetCause.COMPACTED, reset.cause)
        assertEquals(listOf("2"), reset.kvs.map { "${it.value}" })
        failure(ErrorKind.COMPACTED) { client.watch(Keys.one("k")) { startRevision = first }.changes().first() }
        failure(ErrorKind.COMPACTED) {
            client.watch(Keys.one("k")) {
                startRevision = first
                onGap = OnGap.FAIL
            }.first()
        }
    }

    @Test
    fun what_differs_is_told_to_those_who_ask() = scenario {
        client.put("k/a", "1")
        client.put("k/b", "1")
        val changes = client.watch(Keys.prefix("k/")) {
            stateFirst = true
            onGap = OnGap.DIFF
            bufferBytes = 100_000
        }.changes()
        val values = mutableMapOf<String, String>()
        changes.transformWhile { change ->
            // While this collector does not read, the history that the full buffer leaves behind is compacted.
            if (values.isEmpty()) {
                repeat(20) { other.put("k/a", "x".repeat(100_000)) }
                other.delete("k/b")
                other.compact(other.put("k/c", "2").revision)
            }
            emit(change)
            "${change.key}" != "k/c"
        }.collect { values["${it.key}"] = if (it.deleted) "deleted" else "${it.value.size}" }
        assertEquals(mapOf("k/a" to "100000", "k/b" to "deleted", "k/c" to "1"), values)
    }

    @Test
    fun a_slow_reader_costs_no_memory() = scenario {
        val watch = client.openWatch(Keys.prefix("k/")) { bufferBytes = 100_000 }.closing()
        repeat(200) { other.put("k/%03d".format(it), "x".repeat(10_000)) }
        until { watch.lag().bufferedBytes > 0 }
        assertTrue(watch.lag().bufferedBytes < 300_000)
        assertEquals(List(200) { "k/%03d".format(it) }, watch.events().changes().take(200).toList().map { "${it.key}" })
    }
}

private class Batch : Abandonable<List<WatchEvent>>() {
    override fun onGiveUp() {}
}
