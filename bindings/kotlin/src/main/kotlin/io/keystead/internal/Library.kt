package io.keystead.internal

import com.sun.jna.Function
import com.sun.jna.Native
import com.sun.jna.NativeLibrary
import com.sun.jna.Platform
import io.keystead.internal.uniffi.uniffiEnsureInitialized
import java.io.File

/** The native library in the jar, which has a directory for each platform. */
internal object Library {
    private const val NAME = "keystead_kotlin"
    private val file = System.mapLibraryName(NAME)

    /** JNA's name of the platform, such as `linux-x86-64`. JNA does not tell musl from glibc, so `linux-musl-x86-64` is our name. */
    private val platform = if (runsOnMusl()) "linux-musl-${Platform.ARCH}" else Platform.RESOURCE_PREFIX
    private val resource = "/$platform/$file"

    private val opened = lazy {
        // JNA finds a plain name in its path or else in its own folder of the jar, and takes a name with a slash as a resource.
        val name = if (platform == Platform.RESOURCE_PREFIX || inLibraryPath() != null) NAME else resource
        try {
            NativeLibrary.getInstance(name, Library::class.java.classLoader)
        } catch (failure: LinkageError) {
            throw UnsatisfiedLinkError(advice(failure)).initCause(failure)
        }
    }

    private val bound = lazy {
        val library: Any = opened.value
        uniffiEnsureInitialized()
        // An open handle keeps JNA's cleaner thread running. The library is linked with `nodelete`, so it stays loaded.
        // Before JNA 5.12 there is no such thread, and no `close`.
        if (Platform.isLinux()) (library as? AutoCloseable)?.close()
    }

    /** Loads the library and looks up all its functions, once. */
    fun load() = bound.value

    fun function(name: String): Function = opened.value.getFunction(name)

    /** Asks for the JVM's own loader, because a system with glibc may have musl installed too. */
    private fun runsOnMusl(): Boolean =
        Platform.isLinux() && runCatching { "/ld-musl-" in File("/proc/self/maps").readText() }.getOrDefault(false)

    private fun inLibraryPath(): File? {
        val directories = System.getProperty("jna.library.path")?.split(File.pathSeparator).orEmpty()
        return directories.map { File(it, file) }.find { it.isFile }
    }

    private fun advice(failure: Throwable): String {
        val cause = "The cause: ${failure.message ?: failure.cause}"
        if (inLibraryPath() == null && Library::class.java.getResource(resource) == null) {
            return "This jar of Keystead has no native library for $platform. Build the jar on that platform with `mvn install` in " +
                "bindings/kotlin, or start Java with -Djna.library.path=DIRECTORY, a directory that has $file for it."
        }
        if (!jnaWorks()) return "JNA, which Keystead uses, cannot load its own native library. ${unpackingAdvice()} $cause"
        inLibraryPath()?.let { return "Keystead cannot load $it, which must be built for $platform. $cause" }
        if ("GLIBC_" in cause) {
            return "The glibc of this system is too old for Keystead's native library. Build the jar here with `mvn install` in " +
                "bindings/kotlin. $cause"
        }
        return "Keystead cannot load its native library for $platform. ${unpackingAdvice()} $cause"
    }

    private fun jnaWorks() = runCatching { Native.POINTER_SIZE }.isSuccess

    private fun unpackingAdvice() = "It is unpacked into a temporary directory, which must be writable and not mounted noexec: " +
        "start Java with -Djna.tmpdir=DIRECTORY to choose another. On a read-only file system, extract the files in " +
        "com/sun/jna/${Platform.RESOURCE_PREFIX}/ from JNA's jar and $platform/$file from Keystead's into one directory, and start " +
        "Java with -Djna.boot.library.path=DIRECTORY -Djna.library.path=DIRECTORY."
}

/** A function of the native library. The generated code has one for each; see `bindgen/src/main.rs`. */
internal class NativeFunction(name: String) {
    val function = Library.function(name)

    inline fun <reified T> call(vararg arguments: Any?): T =
        (if (T::class.java == Unit::class.java) function.invokeVoid(arguments) else function.invoke(T::class.java, arguments)) as T
}
