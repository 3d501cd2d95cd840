import io.etcd.jetcd.ByteSequence
import io.keystead.Bytes
import io.keystead.Client
import io.keystead.Keys
import io.keystead.changes
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.flow.take
import kotlinx.coroutines.future.await
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import java.util.concurrent.atomic.AtomicInteger
import kotlin.time.measureTime

private const val IN_FLIGHT = 100
private const val ROUNDS = 7
private const val READS = 100_000
private const val EVENTS = 1_000_000
private const val CACHED_READS = 20_000_000

fun main(args: Array<String>) = runBlocking {
    val url = args.single()
    Client(url).use { client ->
        client.put("k", "x".repeat(256))
        io.etcd.jetcd.Client.builder().endpoints(url).build().use { other ->
            val key = ByteSequence.from("k".toByteArray())
            // In turns, so that both warm up and meet the same load.
            val rounds = List(ROUNDS) { readRate { client.get("k") } to readRate { other.kvClient.get(key).await() } }
            val (ours, theirs) = rounds.unzip().toList().map { it.sorted()[ROUNDS / 2] }
            println("get, $IN_FLIGHT in flight: %.0f/s, jetcd %.0f/s, %.1fx".format(ours, theirs, ours / theirs))
        }
        replay(client)
        cachedReads(client)
    }
}

private suspend fun readRate(read: suspend () -> Unit): Double {
    val left = AtomicInteger(READS)
    val time = measureTime {
        coroutineScope { repeat(IN_FLIGHT) { launch { while (left.decrementAndGet() >= 0) read() } } }
    }
    return READS * 1e6 / time.inWholeMicroseconds
}

private suspend fun replay(client: Client) {
    val first = client.txn { then { put("e/0", "v") } }.header.revision
    val transactions = EVENTS / 100
    repeat(transactions) { client.txn { then { repeat(100) { put("e/$it", "v") } } } }
    val time = measureTime { client.watch(Keys.prefix("e/")) { startRevision = first }.changes().take(EVENTS).collect {} }
    println("replay: ${(EVENTS / time.inWholeMicroseconds.toDouble() * 1e6).toInt()} events/s")
}

private suspend fun cachedReads(client: Client) {
    client.cache(Keys.prefix("e/")).use { cache ->
        val key = Bytes("e/50")
        repeat(3) {
            var found = 0
            val time = measureTime { repeat(CACHED_READS) { if (cache[key] != null) found++ } }
            println("cached get: ${time.inWholeNanoseconds / found} ns")
        }
    }
}
