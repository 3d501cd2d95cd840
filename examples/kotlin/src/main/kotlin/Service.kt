import io.keystead.Client
import io.keystead.Endpoint
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.delay
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlin.time.Duration.Companion.seconds

/**
 * A complete service. It registers its address, follows its peers and its configuration, and writes a report while it leads. It starts
 * during an outage, and stops cleanly on SIGTERM. Its argument is its address. The client logs through `System.Logger`.
 */
object Service {
    private val log = System.getLogger("report")

    @JvmStatic
    fun main(args: Array<String>) = runBlocking {
        val service = launch { serve(args.single()) }
        // The JVM exits when its hooks have returned, so this one waits until the client is closed.
        Runtime.getRuntime().addShutdownHook(Thread { runBlocking { service.cancelAndJoin() } })
    }

    private suspend fun serve(address: String): Nothing = Client {
        fromEnv = true
        offlineStart = true
    }.use { client ->
        val workers = client.config("config/report/workers", default = 1) { it.toString().trim().toInt() }
        val peers = client.resolve("services/report")
        client.register("services/report", Endpoint(address)).use {
            client.election("elections/report").withRetryRefusals(true).keepLeading(address) { leadership ->
                log.log(System.Logger.Level.INFO, "$address leads")
                while (true) {
                    val instances = peers.endpoints.first().size
                    leadership.put("report", "leader=$address instances=$instances workers=${workers.current}")
                    delay(1.seconds)
                }
            }
        }
    }
}
