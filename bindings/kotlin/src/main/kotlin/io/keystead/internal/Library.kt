package io.keystead.internal

import com.sun.jna.Function
import com.sun.jna.NativeLibrary
import com.sun.jna.Platform
import io.keystead.internal.uniffi.uniffiEnsureInitialized

/** The native library in the jar. */
internal object Library {
    private const val NAME = "keystead_kotlin"

    private val opened = lazy {
        try {
            NativeLibrary.getInstance(NAME, Library::class.java.classLoader)
        } catch (failure: LinkageError) {
            throw UnsatisfiedLinkError(advice(failure)).initCause(failure)
        }
    }

    private val bound = lazy {
        val library = opened.value
        uniffiEnsureInitialized()
        // An open handle keeps JNA's cleaner thread running. The library is linked with `nodelete`, so it stays loaded.
        if (Platform.isLinux()) library.close()
    }

    /** Loads the library and looks up all its functions, once. */
    fun load() = bound.value

    fun function(name: String): Function = opened.value.getFunction(name)

    private fun advice(cause: Throwable): String {
        val platform = Platform.RESOURCE_PREFIX
        val file = System.mapLibraryName(NAME)
        if (Library::class.java.getResource("/$platform/$file") == null) {
            return "This jar of Keystead has no native library for $platform. Build the jar on that platform with `mvn install` in " +
                "bindings/kotlin, or start Java with -Djna.library.path=DIRECTORY, a directory that has $file for it."
        }
        return "Keystead cannot load its native library. It is unpacked into a temporary directory, which must be writable and not " +
            "mounted noexec: start Java with -Djna.tmpdir=DIRECTORY to choose another. If the system has musl or an older glibc " +
            "than the one that built the jar, build the jar there. The cause: ${cause.message ?: cause.cause}"
    }
}

/** A function of the native library. The generated code has one for each; see `bindgen/src/main.rs`. */
internal class NativeFunction(name: String) {
    val function = Library.function(name)

    inline fun <reified T> call(vararg arguments: Any?): T =
        (if (T::class.java == Unit::class.java) function.invokeVoid(arguments) else function.invoke(T::class.java, arguments)) as T
}
