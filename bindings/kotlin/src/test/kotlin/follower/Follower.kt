// A follower in Kotlin. tests/checkers/holders/followers.py runs it, and describes what it does.
package follower

import io.keystead.Client
import io.keystead.Endpoint
import io.keystead.ErrorKind
import io.keystead.Keys
import io.keystead.KeysteadException
import io.keystead.LeaderEvent
import io.keystead.RegistrationState
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.cancelChildren
import kotlinx.coroutines.delay
import kotlinx.coroutines.flow.takeWhile
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import kotlin.time.Duration.Companion.seconds

/** Runs [body] again after each error, until its object is closed. */
private fun CoroutineScope.follow(what: String, body: suspend () -> Unit) = launch {
    while (true) {
        try {
            return@launch body()
        } catch (failure: KeysteadException) {
            if (failure.kind == ErrorKind.CLOSED) return@launch
            println("$what stale")
            delay(200)
        }
    }
}.apply { invokeOnCompletion { println("$what ended") } }

fun main(arguments: Array<String>) = runBlocking {
    val (endpoint, name) = arguments
    val client = Client(endpoint) {
        user = "follower"
        password = "secret"
    }
    val registration = client.register("services/$name", Endpoint("10.0.0.1:80", "${client.get("metadata")?.value}"), 2.seconds)
    val resolver = client.resolve("services/api")
    val cache = client.cache(Keys.prefix("config/"))
    launch { client.resolve("services/api").endpoints.collect { println("listener ${it[0].metadata}") } }
    launch { resolver.error.collect { println("resolver.error ${it?.message ?: "none"}") } }
    launch {
        while (true) {
            println("cache.error ${cache.error?.message ?: "none"}")
            delay(100)
        }
    }
    follow("resolver") { resolver.endpoints.collect { println("resolver ${it[0].metadata}") } }
    follow("cache") { cache.subscribe().collect { println("cache ${cache["config/value"]?.value}") } }
    follow("registration") {
        registration.state.takeWhile { it != RegistrationState.Withdrawn }
            .collect { println(if (it is RegistrationState.Registered) "registration registered" else "registration stale") }
    }
    val observer = follow("observer") {
        client.election("elections/observed").observe().collect { println("observer ${(it as? LeaderEvent.Leader)?.kv?.value ?: "stale"}") }
    }
    val candidate = follow("candidate") {
        client.election("elections/$name", ttl = 2.seconds).keepLeading(name) {
            println("candidate leads")
            try {
                awaitCancellation()
            } finally {
                println("candidate stale")
            }
        }
    }
    while (true) {
        if ((withContext(Dispatchers.IO) { readlnOrNull() } ?: break) == "gc") {
            System.gc()
            delay(200)
            println("gc done")
        } else {
            listOf(resolver, cache, registration).forEach { it.close() }
            listOf(observer, candidate).forEach { it.cancel() }
        }
    }
    coroutineContext.cancelChildren()
    client.close()
}
