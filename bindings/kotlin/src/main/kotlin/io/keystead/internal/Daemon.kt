package io.keystead.internal

/** A thread of the library. It inherits nothing from the thread of the application that happens to create it. */
internal open class Daemon(name: String, task: Runnable) : Thread(null, task, name, 0, false) {
    init {
        isDaemon = true
        contextClassLoader = Daemon::class.java.classLoader
    }
}

/** Runs [work] on a thread of the library, which must survive its failure. */
internal inline fun reportingFailure(work: () -> Unit) {
    try {
        work()
    } catch (failure: Throwable) {
        try {
            Thread.currentThread().run { uncaughtExceptionHandler.uncaughtException(this, failure) }
        } catch (_: Throwable) {
            // The JVM ignores a handler's failure too.
        }
    }
}
