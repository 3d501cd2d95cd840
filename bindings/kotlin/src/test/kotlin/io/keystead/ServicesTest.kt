package io.keystead

import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.asCoroutineDispatcher
import kotlinx.coroutines.channels.Channel
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.produceIn
import kotlinx.coroutines.launch
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertNull
import org.junit.jupiter.api.Assertions.assertThrows
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.io.TempDir
import java.nio.file.Files
import java.nio.file.Path
import java.util.concurrent.Executor
import java.util.concurrent.TimeUnit.MILLISECONDS
import java.util.concurrent.TimeoutException
import kotlin.time.Duration.Companion.seconds

class ServicesTest(kind: Kind) : Scenarios(kind) {
    @Test
    fun a_service_is_found_while_it_is_registered() = scenario {
        val endpoint = Endpoint("10.0.0.1:80", """{"zone":"a"}""")
        val registration = client.register("svc", endpoint, ttl = 5.seconds)
        assertEquals("svc/10.0.0.1:80", "${registration.key}")
        assertTrue(registration.state.value is RegistrationState.Registered)
        val resolver = client.resolve("svc").closing()
        assertEquals(listOf(endpoint), resolver.endpoints.value)
        assertEquals(endpoint, resolver.pick(random = true))
        val second = client.register("svc", Endpoint("10.0.0.2:80"))
        resolver.sync()
        assertEquals(2, List(2) { resolver.pick()!!.address }.toSet().size)
        second.withdraw()
        registration.withdraw()
        assertEquals(emptyList<Endpoint>(), resolver.endpoints.first { it.isEmpty() })
        assertNull(resolver.pick())
        resolver.close()
        failure(ErrorKind.CLOSED) { resolver.pick() }
    }

    @Test
    fun a_registration_comes_back_when_its_session_was_lost() = scenario {
        val registration = client.register("svc", Endpoint("10.0.0.1:80"), ttl = 6.seconds)
        other.revoke(other.get("svc/10.0.0.1:80")!!.lease!!)
        registration.state.first { it is RegistrationState.Registered && it.after != null }
        assertTrue(other.get("svc/10.0.0.1:80") != null)
        registration.withdraw()
        assertNull(other.get("svc/10.0.0.1:80"))
        assertEquals(RegistrationState.Withdrawn, registration.state.value)
    }

    @Test
    fun keys_of_a_cache_are_read_at_one_revision() = scenario {
        val cache = client.cache(Keys.prefix("k/")).closing()
        suspend fun write() = cache.reach(other.txn { then { (100..199).forEach { put("k/$it", "") } } }.header.revision)
        write()
        val view = cache.range()
        val writer = launch(Dispatchers.Default) { repeat(10) { write() } }
        while (writer.isActive) assertTrue(cache["k/100"]!!.version <= cache["k/199"]!!.version)
        assertEquals(listOf(1L, 1L, null), listOf("k/100", "k/199", "k/2").map { view[it]?.version })
    }

    @Test
    fun a_cache_that_is_cancelled_at_any_step_leaves_nothing_open() = scenario {
        client.get("k")
        val before = objects()
        for (stepsBefore in generateSequence(0) { it + 1 }) {
            val steps = Channel<Runnable>(Channel.UNLIMITED)
            val opening = launch(Executor { steps.trySend(it) }.asCoroutineDispatcher()) { client.cache(Keys.all).close() }
            repeat(stepsBefore) { if (opening.isActive) steps.receive().run() }
            if (opening.isCompleted) break
            opening.cancel()
            while (!opening.isCompleted) steps.receive().run()
        }
        until { objects() <= before }
    }

    @Test
    fun a_cache_is_in_step_with_the_store() = scenario {
        other.put("cfg/a", "1")
        val cache = client.cache(Keys.prefix("cfg/")).closing()
        assertEquals("1", "${cache["cfg/a"]?.value}")
        assertTrue("cfg/b" !in cache && cache.size == 1)
        val news = cache.subscribe().produceIn(this)
        assertEquals(1, (news.receive() as CacheEvent.State).view.kvs.size)
        val revision = other.put("cfg/b", "2").revision
        cache.reach(revision)
        assertEquals("2", "${cache["cfg/b"]?.value}")
        assertEquals("2", "${(news.receive() as CacheEvent.Changes).changes.single().value}")
        news.cancel()
        other.put("cfg/b", "3")
        assertEquals("3", "${cache.getLinearizable("cfg/b")?.value}")
        other.delete("cfg/a")
        cache.sync()
        val (at, kvs) = cache.range()
        assertTrue(at > revision && kvs.map { "${it.key}" } == listOf("cfg/b"))
        assertTrue(cache.lag().connected)
        failure(ErrorKind.INVALID_ARGUMENT) { cache["other"] }
        cache.close()
        assertThrows(KeysteadException::class.java) { cache["cfg/b"] }
    }

    @Test
    fun operators_learn_how_a_member_is(@TempDir directory: Path) = scenario {
        val maintenance = client.maintenance
        val status = maintenance.status()
        assertTrue(status.dbSizeBytes > 0 && status.leader == status.header.memberId)
        val revision = client.put("k", "v").revision
        assertEquals(maintenance.hash(revision).hash, maintenance.hash(revision).hash)
        assertEquals(emptyList<Alarm>(), maintenance.alarms())
        assertEquals(emptyList<Alarm>(), maintenance.disarm(Alarm(status.leader, AlarmKind.NO_SPACE)))
        maintenance.defragment()
        maintenance.moveLeader(status.leader)
        val saved = maintenance.saveSnapshot(directory.resolve("snapshot"))
        assertEquals(saved.sizeBytes, Files.size(directory.resolve("snapshot")))
        failure(ErrorKind.FILE) { maintenance.saveSnapshot(directory.resolve("missing/snapshot")) }
    }

    @Test
    fun members_are_listed_and_changed() = scenario {
        val cluster = kind.start().closing().client().closing().cluster
        val only = cluster.members().single()
        assertEquals(listOf(only), cluster.members(linearizable = false))
        val added = cluster.addMember(listOf("http://127.0.0.1:1"), isLearner = true)
        assertTrue(added.isLearner)
        cluster.updateMember(added.id, listOf("http://127.0.0.1:2"))
        failure(ErrorKind.FAILED_PRECONDITION) { cluster.promoteMember(added.id) }
        assertEquals(listOf(only), cluster.removeMember(added.id))
    }

    @Test
    fun users_do_what_their_roles_permit() = scenario {
        val server = kind.start().closing()
        val auth = server.client().closing().auth
        auth.addUser("root", "secret")
        auth.addUser("alice", "secret")
        auth.addUser("bob")
        auth.deleteUser("bob")
        assertEquals(setOf("alice", "root"), auth.users().toSet())
        for (role in listOf("root", "reader", "nobody")) auth.addRole(role)
        auth.deleteRole("nobody")
        assertEquals(setOf("reader", "root"), auth.roles().toSet())
        auth.grantPermission("reader", Access.READ, Keys.prefix("open/"))
        auth.grantPermission("reader", Access.READ_WRITE, Keys.one("mine"))
        assertTrue(Permission(Access.READ, Bytes("open/"), Bytes("open0")) in auth.role("reader"))
        auth.grantRole("root", "root")
        auth.grantRole("alice", "reader")
        assertEquals(listOf("reader"), auth.user("alice"))
        auth.enable()
        val (root, alice) = listOf("root", "alice").map { name ->
            server.client {
                user = name
                password = "secret"
            }.closing()
        }
        assertTrue(root.auth.status().enabled)
        root.put("open/k", "v")
        assertEquals("v", "${alice.get("open/k")?.value}")
        failure(ErrorKind.PERMISSION_DENIED) { alice.put("open/k", "w") }
        root.auth.revokePermission("reader", Keys.one("mine"))
        failure(ErrorKind.PERMISSION_DENIED) { alice.put("mine", "w") }
        root.auth.revokeRole("alice", "reader")
        failure(ErrorKind.PERMISSION_DENIED) { alice.get("open/k") }
        root.auth.changePassword("alice", "other")
        root.auth.disable()
    }

    @Test
    fun closing_an_object_ends_its_waits() = scenario {
        val resolver = client.resolve("svc")
        val cache = client.cache(Keys.prefix("cfg/"))
        assertNull(resolver.error.value ?: cache.error)
        val collecting = launch { resolver.endpoints.collect { resolver.close() } }
        collecting.join()
        cache.close()
        assertEquals(listOf(ErrorKind.CLOSED, ErrorKind.CLOSED), listOf(resolver.error.value?.kind, cache.error?.kind))
    }

    @Test
    fun a_reader_that_gives_up_loses_no_event() = scenario {
        val watch = client.openWatch(Keys.one("k")).closing()
        val futures = io.keystead.async.Watch(watch)
        repeat(3) { assertThrows(TimeoutException::class.java) { futures.nextBatch().get(1, MILLISECONDS) } }
        val first = client.put("k", "").revision
        assertEquals(first, (futures.nextBatch().get().single() as WatchEvent.Changes).revision)
        val revisions = List(3) { client.put("k", "").revision }
        assertEquals(revisions, List(3) { (watch.events().first() as WatchEvent.Changes).revision })
    }

    @Test
    fun a_transaction_runs_again_after_a_compaction() = scenario {
        var runs = 0
        client.stm {
            get("a")
            if (++runs == 1) other.compact(List(2) { other.put("c", "").revision }.last())
            get("b")
        }
        assertEquals(2, runs)
    }
}
