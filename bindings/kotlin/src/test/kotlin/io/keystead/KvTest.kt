package io.keystead

import kotlinx.coroutines.flow.take
import kotlinx.coroutines.flow.toList
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Assertions.assertNull
import org.junit.jupiter.api.Assertions.assertThrows
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import kotlin.time.Duration.Companion.milliseconds

class KvTest(kind: Kind) : Scenarios(kind) {
    @Test
    fun a_key_is_read_as_it_was_written() = scenario {
        assertNull(client.get("greeting"))
        val written = client.put("greeting", "hello")
        val kv = client.get("greeting")!!
        assertEquals(KeyValue(Bytes("greeting"), Bytes("hello"), written.revision, written.revision, 1, null), kv)
        assertEquals(kv, client.put(Bytes("greeting"), Bytes(byteArrayOf(0, -1)), prevKv = true).prevKv)
        assertEquals(listOf<Byte>(0, -1), client.get("greeting")!!.value.toByteArray().asList())
    }

    @Test
    fun a_range_has_every_option() = scenario {
        "cab".forEachIndexed { number, value -> client.put("k/$number", "$value") }
        val all = Keys.prefix("k/")
        val found = client.range(all)
        assertEquals(listOf("c", "a", "b"), found.map { "${it.value}" })
        assertTrue(found.count == 3L && !found.more)
        val byValue = client.range(all) {
            sortBy = SortBy.VALUE
            descending = true
            limit = 2
        }
        assertEquals(listOf("c", "b"), byValue.map { "${it.value}" })
        assertTrue(byValue.more && byValue.count == 3L)
        assertEquals(3, client.range(all) { countOnly = true }.count)
        assertEquals(0, client.range(Keys.between("k/1", "k/2")) { keysOnly = true }.single().value.size)
        assertEquals(2, client.range(Keys.from("k/1")).kvs.size)
        val last = found.kvs[2].modRevision
        assertEquals(1, client.range(all) { minModRevision = last }.kvs.size)
        assertEquals(2, client.range(all) { maxModRevision = last - 1 }.kvs.size)
        assertEquals(1, client.range(all) { minCreateRevision = last }.kvs.size)
        assertEquals(2, client.range(all) { maxCreateRevision = last - 1 }.kvs.size)
        val before = client.range(all) {
            revision = last - 1
            serializable = true
        }
        assertEquals(2, before.kvs.size)
    }

    @Test
    fun a_scan_reads_all_pages_at_one_revision() = scenario {
        client.txn { then { repeat(25) { put("k/%02d".format(it), "$it") } } }
        val seen = mutableListOf<String>()
        client.scan(Keys.prefix("k/"), page = 10).collect { kv ->
            if (seen.isEmpty()) other.put("k/99", "later")
            seen += "${kv.value}"
        }
        assertEquals(List(25) { "$it" }, seen)
        assertEquals(3, client.scan(Keys.prefix("k/"), keysOnly = true).take(3).toList().size)
    }

    @Test
    fun a_delete_tells_what_is_gone() = scenario {
        for (key in listOf("a", "b", "c")) client.put(key, key)
        val gone = client.delete("a", prevKv = true)
        assertEquals(listOf("a"), gone.prevKvs.map { "${it.value}" })
        assertEquals(0, client.delete("a").deleted)
        assertEquals(2, client.delete(Keys.all).deleted)
    }

    @Test
    fun a_write_under_a_condition_happens_only_when_it_holds() = scenario {
        val first = client.put("k", "1", condition = Condition.Missing)
        val failed = failure(ErrorKind.COMPARE_FAILED) { client.put("k", "2", condition = Condition.Missing) }
        assertEquals("1", "${(failed as CompareFailedException).current?.value}")
        assertEquals(Outcome.NOT_APPLIED, failed.outcome)
        client.put("k", "2", condition = Condition.ModRevision(first.revision))
        failure(ErrorKind.COMPARE_FAILED) { client.put("k", "3", condition = Condition.ModRevision(first.revision)) }
        client.put("k", "3", condition = Condition.Value("2"))
        client.put("k", "4", condition = Condition.Present)
        failure(ErrorKind.COMPARE_FAILED) { client.delete("k", condition = Condition.Value("3")) }
        assertEquals(1, client.delete("k", condition = Condition.Value("4")).deleted)
    }

    @Test
    fun a_transaction_runs_one_of_its_branches() = scenario {
        val taken = client.txn {
            whenAll(key("a").missing(), key("b").version eq 0)
            then {
                put("a", "1")
                put("b", "2")
            }
            otherwise { get("a") }
        }
        assertTrue(taken.succeeded && taken.results!!.size == 2)
        val refused = client.txn {
            whenAll(key("a").value eq "other")
            then { delete("a") }
            otherwise {
                get(Keys.all) { descending = true }
                txn { then { put("c", "3") } }
            }
        }
        assertFalse(refused.succeeded)
        val (read, nested) = refused.results!!
        assertEquals(listOf("2", "1"), (read as RangeResult).map { "${it.value}" })
        assertTrue((nested as TxnResult).succeeded)
        val deleted = client.txn {
            whenAll(
                key("a").exists(),
                key("a").createRevision greater Revision(0),
                key("a").modRevision less Revision(Long.MAX_VALUE),
                key("a").value ne "2",
                key("a").lease eq LeaseId(0),
                each(Keys.all).version eq 1,
            )
            then { delete(Keys.all) }
        }
        assertEquals(3, (deleted.results!!.single() as DeleteResult).deleted)
        assertTrue(client.txn(once = true) { then { put("once", "1") } }.succeeded)
        assertEquals(1, client.get("once")!!.version)
    }

    @Test
    fun an_update_decides_again_when_somebody_was_faster() = scenario {
        client.put("visits", "1")
        val seen = mutableListOf<String>()
        val header = client.update("visits") { now ->
            seen += "${now!!.value}"
            if (seen.size == 1) other.put("visits", "10")
            "${"${now.value}".toInt() + 1}"
        }
        assertEquals(listOf("1", "10"), seen)
        assertEquals(header.revision, client.get("visits")!!.modRevision)
        assertEquals("110", client.updateAndGet("visits") { "${it!!.value}0" })
        client.update("visits") { null }
        assertNull(client.get("visits"))
    }

    @Test
    fun a_function_runs_as_if_nobody_else_were_there() = scenario {
        client.txn { then { listOf("left" to "1", "right" to "2", "old" to "3").forEach { (key, value) -> put(key, value) } } }
        var runs = 0
        lateinit var late: Stm
        client.stm {
            late = this
            val (left, right) = get("left")!! to get("right")!!
            if (++runs == 1) other.put("right", "20")
            put("left", "$right")
            put("right", "$left")
            delete("old")
            assertEquals(setOf("left", "right"), range(Keys.all).keys.map { "$it" }.toSet())
        }
        assertEquals(2, runs)
        assertEquals(listOf("20", "1"), other.range(Keys.all).map { "${it.value}" })
        assertThrows(KeysteadException::class.java) { late.put("left", "late") }
    }

    @Test
    fun history_before_a_compaction_is_gone() = scenario {
        val first = client.put("k", "1").revision
        val second = client.put("k", "2").revision
        client.compact(second, physical = true)
        failure(ErrorKind.COMPACTED) { client.range(Keys.one("k")) { revision = first } }
        failure(ErrorKind.FUTURE_REVISION) { client.range(Keys.one("k")) { revision = second + 1000 } }
    }

    @Test
    fun wrong_types_and_ranges_are_refused_before_anything_is_sent() = scenario {
        // No server listens on this port, so a call that sends anything fails with another error.
        val nowhere = Client("http://127.0.0.1:1").closing()
        val wrong = listOf<suspend () -> Any?>(
            { nowhere.get("") },
            { nowhere.range(Keys.between("b", "a")) },
            { nowhere.range(Keys.one("k")) { limit = -1 } },
            { nowhere.delete(Keys.prefix("k"), condition = Condition.Value("v")) },
            { nowhere.openWatch(Keys.one("k")) { onGap = OnGap.DIFF } },
            { nowhere.session(500.milliseconds) },
            { nowhere.lock("").lock() },
            { nowhere.semaphore("s", 0).acquire() },
            { nowhere.withOptions(deadline = 0.milliseconds) },
            { nowhere.register("s", Endpoint("a:1", metadata = "{")) },
            { Client() },
        )
        for (call in wrong) failure(ErrorKind.INVALID_ARGUMENT) { call() }
    }
}
