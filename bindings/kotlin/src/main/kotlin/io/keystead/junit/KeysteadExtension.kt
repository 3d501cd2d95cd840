package io.keystead.junit

import io.keystead.Client
import io.keystead.Keys
import io.keystead.Server
import kotlinx.coroutines.runBlocking
import org.junit.jupiter.api.extension.AfterEachCallback
import org.junit.jupiter.api.extension.ExtensionContext
import org.junit.jupiter.api.extension.ExtensionContext.Namespace
import org.junit.jupiter.api.extension.ParameterContext
import org.junit.jupiter.api.extension.ParameterResolver
import io.keystead.async.Client as JavaClient
import io.keystead.blocking.Client as BlockingClient

/**
 * Gives test methods a [Client] of any of the three packages with an empty store, or the [Server] behind it. The member starts with the
 * first test and ends with the last.
 *
 * ```
 * @ExtendWith(KeysteadExtension::class)
 * class GreetingTest {
 *     @Test
 *     fun greets(client: Client) = runBlocking<Unit> { client.put("greeting", "hello") }
 * }
 * ```
 */
public class KeysteadExtension : ParameterResolver, AfterEachCallback {
    override fun supportsParameter(parameter: ParameterContext, test: ExtensionContext): Boolean =
        parameter.parameter.type in listOf(Client::class.java, JavaClient::class.java, BlockingClient::class.java, Server::class.java)

    override fun resolveParameter(parameter: ParameterContext, test: ExtensionContext): Any {
        val running = running(test)
        return when (parameter.parameter.type) {
            Server::class.java -> running.server
            JavaClient::class.java -> JavaClient(running.client)
            BlockingClient::class.java -> BlockingClient(running.client)
            else -> running.client
        }
    }

    override fun afterEach(test: ExtensionContext) {
        val running = test.root.getStore(NAMESPACE).get(KEY, Running::class.java) ?: return
        runBlocking { running.client.delete(Keys.all) }
    }

    private fun running(test: ExtensionContext): Running =
        test.root.getStore(NAMESPACE).getOrComputeIfAbsent(KEY, { Running() }, Running::class.java)

    /** JUnit closes it after the last test. */
    private class Running : AutoCloseable {
        val server = Server().start()
        val client = server.client()

        override fun close() {
            client.close()
            server.close()
        }
    }

    private companion object {
        val NAMESPACE: Namespace = Namespace.create(KeysteadExtension::class.java)
        const val KEY = "server"
    }
}
