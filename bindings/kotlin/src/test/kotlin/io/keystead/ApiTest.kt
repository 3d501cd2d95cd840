package io.keystead

import kotlinx.coroutines.flow.Flow
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Test
import org.junit.jupiter.params.ParameterizedTest
import org.junit.jupiter.params.provider.ValueSource
import java.lang.reflect.Method
import java.nio.file.Path
import java.util.concurrent.CompletableFuture
import kotlin.coroutines.Continuation
import kotlin.io.path.readLines

/** The classes for Kotlin and for Java have the methods of `bindings/api.toml`, and each method has its scenario. */
class ApiTest {
    private data class Entry(val noun: String, val method: String, val scenario: String)

    private val entries = buildList {
        var noun = ""
        for (line in Path.of("../api.toml").readLines()) {
            Regex("""\[(\w+)]""").matchEntire(line)?.let { noun = it.groupValues[1] }
            val (method, value) = Regex("""(\w+) = \{ scenario = (.*)""").matchEntire(line)?.destructured ?: continue
            val others = "only = " in value && "kotlin" !in value.substringAfter("only = ")
            val without = "kotlin = " in value.substringAfter("without = ", "")
            if (!others && !without) add(Entry(noun, method, Regex("\"(\\w+)\"").find(value)!!.groupValues[1]))
        }
    }

    @ParameterizedTest
    @ValueSource(strings = ["io.keystead", "io.keystead.async"])
    fun each_class_has_the_methods_of_the_table(packageName: String) {
        val missing = entries.filter { (noun, method, _) ->
            val name = (NAMES[method] ?: method).replace(Regex("_(.)")) { it.groupValues[1].uppercase() }
            val names = methods("$packageName.$noun").map { it.plainName }
            name.forJava(packageName) !in names && "get${name.replaceFirstChar(Char::uppercase)}" !in names
        }
        assertEquals(emptyList<Entry>(), missing)
        assertEquals(true, entries.size > 100)
    }

    @ParameterizedTest
    @ValueSource(strings = ["io.keystead", "io.keystead.async"])
    fun each_long_lived_object_can_be_closed(packageName: String) {
        val listed = Path.of("../api.toml").readLines().filter { " = { close = " in it }.map { it.substringBefore(' ') }
        val nouns = listed intersect entries.map { it.noun }.toSet()
        val closeable = java.lang.AutoCloseable::class.java
        assertEquals(emptyList<String>(), nouns.filterNot { closeable.isAssignableFrom(Class.forName("$packageName.$it")) })
        assertEquals(true, nouns.size > 5)
    }

    /** Java cannot call suspending functions, nor collect a [Flow]. */
    @Test
    fun whatever_waits_has_a_twin_with_a_future_for_java() {
        val waiting = entries.map { it.noun }.toSet().flatMap { noun ->
            methods("io.keystead.$noun").filter { it.returnType == Flow::class.java || it.parameterTypes.lastOrNull() == Continuation::class.java }
                .map { noun to it.plainName.forJava("io.keystead.async") }
        }
        val missing = waiting.toSet().filter { (noun, name) ->
            methods("io.keystead.async.$noun").none { it.name == name && it.returnType == CompletableFuture::class.java }
        }
        assertEquals(emptyList<Pair<String, String>>(), missing)
        assertEquals(true, waiting.size > 100)
    }

    private fun methods(name: String) = Class.forName(name).methods.filterNot { it.isSynthetic || it.name.endsWith(INTERNAL) }

    /** Names with a value class in their signature have a suffix. */
    private val Method.plainName get() = name.substringBefore('-')

    /** Every Java object has a method `wait` already. */
    private fun String.forJava(packageName: String) = if (this == "wait" && packageName == "io.keystead.async") "await" else this

    @Test
    fun every_method_has_its_scenario() {
        val classes = listOf(KvTest::class, ClientTest::class, WatchTest::class, LockTest::class) +
            listOf(ServicesTest::class, RegistryTest::class, ProcessTest::class, LiveConfigTest::class)
        val tests = classes.flatMap { it.java.methods.asList() }.filter { it.isAnnotationPresent(Test::class.java) }.map { it.name }
        val others = Path.of("../api.toml").readLines().mapNotNull { Regex("""    "(\w+)",""").matchEntire(it)?.groupValues?.get(1) }
        assertEquals(emptySet<String>(), entries.map { it.scenario }.toSet() + others - tests.toSet() - FORKS)
    }

    private companion object {
        val NAMES = mapOf("rwlock" to "rwLock", "cancel" to "close")

        /** The suffix of internal functions. */
        const val INTERNAL = "\$keystead_client"

        /** A JVM does not fork. */
        const val FORKS = "a_child_has_a_client_of_its_own"
    }
}
