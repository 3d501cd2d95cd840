package io.keystead.junit

import io.keystead.Client
import io.keystead.Server
import org.junit.jupiter.api.extension.AfterEachCallback
import org.junit.jupiter.api.extension.ExtensionContext
import org.junit.jupiter.api.extension.ExtensionContext.Namespace
import org.junit.jupiter.api.extension.ParameterContext
import org.junit.jupiter.api.extension.ParameterResolver
import org.junit.jupiter.api.extension.TestInstantiationAwareExtension.ExtensionContextScope
import org.junit.jupiter.api.parallel.ExecutionMode
import io.keystead.async.Client as JavaClient
import io.keystead.blocking.Client as BlockingClient

/**
 * Gives each test a [Client] of any of the three packages, or the [Server] behind it. The test has that client and an empty store to
 * itself, and may close the one or kill the other. Tests that run in parallel get a member each; otherwise members are used again.
 *
 * A class that takes a client or the server in `@BeforeAll` shares that member among its tests.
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

    override fun resolveParameter(parameter: ParameterContext, test: ExtensionContext): Any = when (parameter.parameter.type) {
        Server::class.java -> member(test).server
        JavaClient::class.java -> JavaClient(client(test))
        BlockingClient::class.java -> BlockingClient(client(test))
        else -> client(test)
    }

    /** The arguments of a constructor belong to the test, and not to its class. */
    override fun getTestInstantiationExtensionContextScope(root: ExtensionContext): ExtensionContextScope =
        ExtensionContextScope.TEST_METHOD

    /** Empties a member that the test's class shares, unless another test may be using it. */
    override fun afterEach(test: ExtensionContext) {
        val shared = test.parent.get().getStore(NAMESPACE).get(MEMBER) as Owned<*>?
        if (test.executionMode == ExecutionMode.SAME_THREAD) (shared?.value as Member?)?.empty()
    }

    private fun client(test: ExtensionContext): Client {
        val server = member(test).server
        return test.own(test.uniqueId, { server.client() }, Client::close)
    }

    private fun member(test: ExtensionContext): Member {
        val pool = test.root.own(POOL, ::MemberPool, MemberPool::close)
        return test.own(MEMBER, pool::take, pool::giveBack)
    }

    /** The value that this context or one above it has for [key], or else a new one. JUnit ends a context's values, the last first. */
    @Suppress("UNCHECKED_CAST")
    private fun <T> ExtensionContext.own(key: String, create: () -> T, end: (T) -> Unit): T =
        (getStore(NAMESPACE).getOrComputeIfAbsent(key) { Owned(create(), end) } as Owned<T>).value

    /** Before 5.13, JUnit does not close a plain [AutoCloseable]. */
    @Suppress("DEPRECATION")
    private class Owned<T>(val value: T, private val end: (T) -> Unit) : AutoCloseable, ExtensionContext.Store.CloseableResource {
        override fun close() = end(value)
    }

    private companion object {
        val NAMESPACE: Namespace = Namespace.create(KeysteadExtension::class.java)
        const val POOL = "pool"
        const val MEMBER = "member"
    }
}
