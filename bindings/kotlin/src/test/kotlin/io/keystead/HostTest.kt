package io.keystead

import com.sun.jna.Platform
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.async
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Assumptions.assumeTrue
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.io.TempDir
import java.io.File
import java.nio.file.Path
import java.util.concurrent.TimeUnit.SECONDS

/** The library in JVMs that are set up in other ways. The programs are in the package `host`. */
class HostTest {
    @TempDir
    lateinit var directory: File

    private val url = Kind.KEYSTEAD.shared.endpoint!!
    private val classPath = System.getProperty("java.class.path")

    /** What a JVM prints. */
    private fun java(vararg arguments: String, home: File = File(System.getProperty("java.home")), exitCode: Int = 0): String {
        val output = directory.resolve("output")
        val command = listOf("$home/bin/java", "-XX:TieredStopAtLevel=1", *arguments, url)
        val process = ProcessBuilder(command).redirectErrorStream(true).redirectOutput(output).start()
        try {
            assertTrue(process.waitFor(120, SECONDS)) { "it did not end: ${output.readText()}" }
        } finally {
            process.destroyForcibly()
        }
        return output.readText().also { assertEquals(exitCode, process.exitValue(), it) }
    }

    private fun assertContains(part: String, text: String) = assertTrue(part in text, text)

    @Test
    fun a_class_loader_is_collected_after_its_last_client_was_closed() {
        assertContains("unloaded", java("-cp", classPath, "host.Container"))
    }

    @Test
    fun a_response_that_exceeds_the_heap_fails_only_its_call_or_stream() = scenario {
        val heapBytes = 12 shl 20
        val options = arrayOf("-Xmx$heapBytes", "-XX:+UseSerialGC", "-cp", classPath)
        Server(arguments = listOf("--max-request-bytes=${2 * heapBytes}")).start().use { server ->
            val output = async(Dispatchers.IO) { java(*options, "host.SmallHeap", server.endpoint!!) }
            server.client { deadline = LONG }.use { client ->
                until { client.get("ready") != null }
                client.put("large/1", "x".repeat(heapBytes))
                client.put("large/2", "x")
            }
            assertContains("all calls ended", output.await())
        }
    }

    @Test
    fun the_jar_is_a_module() {
        val libraries = Regex("""(kotlin-stdlib|kotlinx-coroutines-core-jvm|jna)-[\d.]+\.jar""")
        val modules = classPath.split(":").filter { libraries.matches(File(it).name) } + "target/classes"
        val options = arrayOf("-p", modules.joinToString(":"), "--add-modules", "io.keystead", "-cp", "target/test-classes")
        assertContains("served", java(*options, "host.Application", "serve"))
    }

    @Test
    fun a_shutdown_hook_still_holds_its_lock() {
        assertContains("written", java("-cp", classPath, "host.Application", "hook"))
    }

    @Test
    fun a_waiting_virtual_thread_frees_its_carrier() {
        val installed = Path.of(System.getProperty("java.home")).parent.toFile().listFiles().orEmpty()
        val home = installed.find { (featureVersion(it) ?: 0) >= 21 }
        assumeTrue(home != null, "this needs a JDK 21 or later beside the one that runs the tests")
        val oneCarrier = arrayOf("-Djdk.virtualThreadScheduler.parallelism=1", "-Djdk.virtualThreadScheduler.maxPoolSize=1")
        assertContains("counted 50", java(*oneCarrier, "-cp", classPath, "host.Application", "virtual", home = home!!))
    }

    private fun featureVersion(home: File): Int? {
        val release = home.resolve("release").takeIf { it.isFile }?.readText().orEmpty()
        return Regex("JAVA_VERSION=\"(\\d+)").find(release)?.groupValues?.get(1)?.toInt()
    }

    @Test
    fun a_library_that_cannot_be_loaded_says_what_to_do() {
        fun failure(option: String) = java(option, "-cp", classPath, "host.Application", "serve", exitCode = 1)
        val file = directory.resolve("file").apply { createNewFile() }
        assertContains("start Java with -Djna.tmpdir=DIRECTORY", failure("-Djna.tmpdir=$file/below"))
        assertContains("no native library for linux-riscv64. Build the jar", failure("-Dos.arch=riscv64"))
    }

    @Test
    fun without_a_writable_directory_the_libraries_are_extracted_as_the_error_says() {
        fun extract(resource: String) = directory.resolve(File(resource).name).writeBytes(javaClass.getResource(resource)!!.readBytes())
        val file = directory.resolve("file").apply { createNewFile() }
        val readOnly = arrayOf("-Djna.tmpdir=$file/below", "-Djna.library.path=$directory", "-cp", classPath, "host.Application", "serve")
        extract("/${Platform.RESOURCE_PREFIX}/libkeystead_kotlin.so")
        assertContains("-Djna.boot.library.path=DIRECTORY", java(*readOnly, exitCode = 1))
        extract("/com/sun/jna/${Platform.RESOURCE_PREFIX}/libjnidispatch.so")
        assertContains("served", java("-Djna.boot.library.path=$directory", *readOnly))
    }

    @Test
    fun a_jvm_on_musl_takes_only_the_library_for_musl() {
        val library = File("target/classes").walk().single { it.name == "libkeystead_kotlin.so" }
        val folder = library.parentFile.name.replace("linux-", "linux-musl-")
        val onMusl = arrayOf("-Dloader=$directory/ld-musl-test.so.1", "-cp", "$classPath:$directory", "host.Application", "musl")
        assertContains("no native library for $folder", java(*onMusl, exitCode = 1))
        library.copyTo(directory.resolve("$folder/${library.name}"))
        assertContains("served", java(*onMusl))
    }
}
