// The workloads, each written for both clients.

import io.etcd.jetcd.ByteSequence
import io.etcd.jetcd.options.WatchOption
import io.keystead.Bytes
import io.keystead.Client
import io.keystead.Keys
import io.keystead.Revision
import io.keystead.WatchEvent
import kotlinx.coroutines.async
import kotlinx.coroutines.awaitAll
import kotlinx.coroutines.future.await
import kotlinx.coroutines.runBlocking
import java.util.concurrent.CompletableFuture
import java.util.concurrent.CountDownLatch
import java.util.concurrent.atomic.AtomicLong
import kotlin.time.Duration
import kotlin.time.Duration.Companion.seconds
import kotlin.time.TimeSource
import kotlin.time.measureTime
import io.etcd.jetcd.Client as Jetcd

private const val IN_FLIGHT = 64
private const val REPLAYED_EVENTS = 50_000
private const val CACHED_READS = 20_000_000
private const val WATCHED = "watched"
private val VALUE = "x".repeat(256)

fun main(args: Array<String>) {
    val (url, seconds) = args
    printHeader()
    Client(url).use { client ->
        Jetcd.builder().endpoints(url).maxInboundMessageSize(Int.MAX_VALUE).build().use { jetcd ->
            Bench(client, jetcd, seconds.toDouble().seconds).run {
                calls()
                watches()
                cachedReads()
            }
        }
    }
}

private class Bench(private val client: Client, private val jetcd: Jetcd, private val round: Duration) {
    private val futures = io.keystead.async.Client(client)

    fun calls() {
        val (kv, locks) = jetcd.kvClient to jetcd.lockClient
        val blocking = io.keystead.blocking.Client(client)
        blocking.put("k", VALUE)
        printRow("get, coroutines", { inCoroutines { client.get("k") } }, { inCoroutines { kv.get(bytes("k")).await() } })
        printRow("get, futures", { inFutures { futures.get("k") } }, { inFutures { kv.get(bytes("k")) } })
        printRow("get, one blocking thread", { repeated { blocking.get("k") } }, { repeated { kv.get(bytes("k")).get() } })
        printRow("put, futures", { inFutures { futures.put("k", VALUE) } }, { inFutures { kv.put(bytes("k"), bytes(VALUE)) } })
        val lease = jetcd.leaseClient.grant(3600).get().id
        printRow(
            "lock and unlock, futures",
            { inFutures { lane -> futures.lock("lock$lane").lock().thenCompose { it.unlock() } } },
            { inFutures { lane -> locks.lock(bytes("lock$lane"), lease).thenCompose { locks.unlock(it.key) } } },
        )
    }

    fun watches() {
        val first = futures.put(WATCHED, VALUE).get().revision.number
        val java = ProcessHandle.current().info().command().get()
        val command = listOf(java, "-XX:TieredStopAtLevel=1", "-cp", System.getProperty("java.class.path"), "Writer") + client.endpoints
        val writer = ProcessBuilder(command).inheritIO().start()
        try {
            while (futures.get(WATCHED).get()!!.version < REPLAYED_EVENTS) {
                check(writer.isAlive)
                Thread.sleep(100)
            }
            printRow("event of a watch, live", { live { watchOurs(0, it) } }, { live { watchTheirs(0, it) } })
        } finally {
            writer.destroyForcibly().waitFor()
        }
        printRow("event of a watch, replayed", { replayed { watchOurs(first, it) } }, { replayed { watchTheirs(first, it) } })
    }

    fun cachedReads() = futures.cache(Keys.one("k")).get().use { cache ->
        val key = Bytes("k")
        val time = List(3) { measureTime { repeat(CACHED_READS) { checkNotNull(cache.get(key)) } } }.min()
        println("\nget from a cache: ${time.inWholeNanoseconds / CACHED_READS} ns")
    }

    private inline fun repeated(call: () -> Unit): Long {
        val end = TimeSource.Monotonic.markNow() + round
        var count = 0L
        while (end.hasNotPassedNow()) {
            call()
            count++
        }
        return count
    }

    private fun inCoroutines(call: suspend () -> Unit) = runBlocking { List(IN_FLIGHT) { async { repeated { call() } } }.awaitAll().sum() }

    private fun inFutures(call: (lane: Int) -> CompletableFuture<*>): Long {
        val end = TimeSource.Monotonic.markNow() + round

        fun next(lane: Int, count: Long, total: CompletableFuture<Long>) {
            call(lane).whenComplete { _, failure ->
                when {
                    failure != null -> total.completeExceptionally(failure)
                    end.hasPassedNow() -> total.complete(count)
                    else -> next(lane, count + 1, total)
                }
            }
        }
        return List(IN_FLIGHT) { lane -> CompletableFuture<Long>().also { next(lane, 1, it) } }.sumOf { it.get() }
    }

    private fun watchOurs(revision: Long, received: (Int) -> Unit): AutoCloseable =
        futures.openWatch(Keys.one(WATCHED)) { it.startRevision = Revision(revision) }.get().apply {
            events { if (it is WatchEvent.Changes) received(it.changes.size) }
        }

    private fun watchTheirs(revision: Long, received: (Int) -> Unit): AutoCloseable =
        jetcd.watchClient.watch(bytes(WATCHED), WatchOption.builder().withRevision(revision).build()) { received(it.events.size) }

    private fun live(watch: ((Int) -> Unit) -> AutoCloseable): Long {
        val count = AtomicLong()
        watch { count.addAndGet(it.toLong()) }.use { Thread.sleep(round.inWholeMilliseconds) }
        return count.get()
    }

    private fun replayed(watch: ((Int) -> Unit) -> AutoCloseable): Long {
        val events = futures.get(WATCHED).get()!!.version
        return events * repeated {
            val (count, done) = AtomicLong() to CountDownLatch(1)
            watch { if (count.addAndGet(it.toLong()) >= events) done.countDown() }.use { done.await() }
        }
    }
}

private fun bytes(text: String) = ByteSequence.from(text.toByteArray())

/** Writes the watched key in another process, whose CPU is not counted. */
object Writer {
    @JvmStatic
    fun main(endpoints: Array<String>): Unit = runBlocking {
        Client(*endpoints).use { client -> List(IN_FLIGHT) { async { while (true) client.put(WATCHED, VALUE) } }.awaitAll() }
    }
}
