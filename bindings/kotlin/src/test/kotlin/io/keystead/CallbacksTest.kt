package io.keystead

import io.keystead.async.dispatched
import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.launch
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Test
import java.util.concurrent.CountDownLatch
import java.util.concurrent.atomic.AtomicInteger

/** Code of the application that keeps a thread of the library delays only itself. */
class CallbacksTest {
    private val end = CountDownLatch(1)

    private fun withClient(body: suspend CoroutineScope.(Client) -> Unit) = scenario {
        Kind.KEYSTEAD.shared.client { namespace = "callbacks/" }.use { client ->
            try {
                body(client)
            } finally {
                end.countDown()
            }
        }
    }

    /** Blocks the thread on which [wait] resumes, until the test ends. The result completes when it blocks. */
    private fun CoroutineScope.blockAfter(wait: suspend () -> Unit) = CompletableDeferred<Unit>().also { blocks ->
        launch(Dispatchers.Unconfined) {
            wait()
            blocks.complete(Unit)
            end.await()
        }
    }

    @Test
    fun a_blocked_collector_stops_neither_updates_nor_other_collectors() = withClient { client ->
        client.resolve("svc").use { resolver ->
            val collectors = List(2) { blockAfter { resolver.endpoints.first { it.isNotEmpty() } } }
            val registration = client.register("svc", Endpoint("10.0.0.1:80"), LONG)
            collectors.forEach { it.await() }

            val removals = List(2) { blockAfter { registration.state.first { it == RegistrationState.Removed } } }
            client.delete(Keys.prefix("svc/"))
            removals.forEach { it.await() }
            resolver.endpoints.first { it.isEmpty() }
        }
    }

    @Test
    fun a_blocked_waiter_does_not_delay_the_end_of_its_session() = withClient { client ->
        val session = client.session(LONG)
        val waiters = List(2) { blockAfter { session.lost() } }
        session.shutdown()
        waiters.forEach { it.await() }
    }

    @Test
    fun a_loss_and_a_cache_get_through_while_all_listeners_block() = withClient { client ->
        val blocked = AtomicInteger()
        repeat(300) {
            dispatched {
                blocked.incrementAndGet()
                end.await()
            }
        }
        until { blocked.get() >= 256 }

        client.cache(Keys.one("k")).use { cache ->
            client.put("k", "v")
            until { "k" in cache }
        }
        failure(ErrorKind.LOCK_LOST) {
            client.lock("x", ttl = LONG).withLock { guard ->
                client.delete(Keys.one(guard.key))
                awaitCancellation()
            }
        }
        assertEquals(256, blocked.get())
    }

    @Test
    fun an_interrupt_does_not_reach_the_next_callback() = scenario {
        val inherited = CompletableDeferred<Boolean>()
        dispatched {
            dispatched { inherited.complete(Thread.interrupted()) }
            Thread.currentThread().interrupt()
        }
        assertFalse(inherited.await())
    }
}
