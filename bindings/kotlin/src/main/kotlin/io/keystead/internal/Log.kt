package io.keystead.internal

import java.lang.System.Logger.Level

/** The client's log. The application's logging framework receives it through `System.Logger`. */
internal object Log {
    private val logger = System.getLogger("io.keystead")

    fun warn(message: String, place: Place? = null) = logger.log(Level.WARNING, message, place)

    fun error(message: String, cause: Throwable) = logger.log(Level.ERROR, message, cause)

    /** Blocks until the native library has a record, and logs it. */
    fun takeRecord() {
        val (level, message, dropped) = Request("Threads.nextRecord").now { optional { Triple(text(), text(), long()) } } ?: return
        if (dropped > 0) logger.log(Level.WARNING, "$dropped log records were dropped, because the logger was too slow")
        logger.log(Level.valueOf(level), message)
    }
}

/** The stack at which the application asked for [what], such as `the lock "x"`. It must be created before the call suspends. */
internal class Place(val what: String) : Throwable("$what was requested here") {
    /** The application's own frame. */
    val caller: StackTraceElement? get() = stackTrace.firstOrNull { frame -> LIBRARIES.none(frame.className::startsWith) }

    private companion object {
        val LIBRARIES = listOf("io.keystead.", "kotlin.", "kotlinx.coroutines.")
    }
}
