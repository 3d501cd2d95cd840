/** Service discovery: services register their addresses, and clients find them. Needs a member on port 2379 or at `ETCDCTL_ENDPOINTS`. */

import io.keystead.Check
import io.keystead.Client
import io.keystead.Endpoint
import io.keystead.RegistrationState.Registered
import kotlinx.coroutines.flow.filterIsInstance
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.runBlocking
import java.util.concurrent.atomic.AtomicBoolean
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.minutes

object Registry {
    @JvmStatic
    fun main(args: Array<String>) = runBlocking {
        Client { fromEnv = true; namespace = "examples/registry/" }.use { client ->
            val api = client.resolve("api")

            // The addresses are registered until they are withdrawn, or until this process dies.
            val first = client.register("api", Endpoint("10.0.0.1:80", """{"zone":"a"}"""))
            val second = client.register("api", Endpoint("10.0.0.2:80"))
            api.endpoints.first { it.size == 2 }.forEach { println("${it.address} ${it.metadata}") }
            repeat(3) { println("ask ${api.pick()?.address}") }

            // An operator revokes the lease. The client registers both addresses again with a new lease.
            client.revoke(client.get("api/10.0.0.1:80")!!.lease!!)
            val again = first.state.filterIsInstance<Registered>().first { it.after != null }
            println("registered again after it was ${again.after}")

            // An address with a check is in the registry only while that passes.
            val ready = AtomicBoolean(false)
            val check = Check.suspending { ready.get() }.interval(100.milliseconds).timeout(1.minutes)
            val third = client.register("api", Endpoint("10.0.0.3:80"), check)
            println("${third.state.value}: ${third.failure?.reason}")
            ready.set(true)
            api.endpoints.first { it.size == 3 }
            println("found when its check passed")

            // A drain withdraws the address and gives its callers time to finish.
            third.drain(100.milliseconds)
            first.withdraw()
            second.withdraw()
            api.endpoints.first { it.isEmpty() }
            println("found now: ${api.pick(random = true)}")
        }
    }
}
