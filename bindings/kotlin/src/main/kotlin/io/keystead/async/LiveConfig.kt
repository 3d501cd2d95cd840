package io.keystead.async

import io.keystead.Bytes
import io.keystead.KeysteadException

/**
 * The parsed value of one key, which follows every change until it or its client is closed: see [Client.config]. An invalid or deleted
 * value is logged once, and the last good one stays.
 */
public class LiveConfig<T : Any> internal constructor(private val config: io.keystead.LiveConfig<T>) : AutoCloseable {
    /** The last good value, also during an outage and after [close]. Reading it costs no request. */
    public val current: T get() = config.current

    /** Why [current] may differ from the stored value, or null: see [io.keystead.LiveConfig.error]. */
    public val error: KeysteadException? get() = config.error

    /** Ends the updates. Closing it again does nothing. */
    override fun close(): Unit = config.close()
}

/** Turns a stored value into a configuration. */
public fun interface ConfigParser<T : Any> {
    /** Rejects the value by throwing an exception or returning null. */
    @Throws(Exception::class)
    public fun parse(value: Bytes): T?
}
