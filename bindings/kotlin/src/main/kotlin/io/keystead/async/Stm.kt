package io.keystead.async

import io.keystead.Bytes
import io.keystead.Keys
import io.keystead.LeaseId
import java.util.concurrent.CompletableFuture

/** One run of the function of [Client.stm]. It ends when the function's future completes. */
public class Stm internal constructor(private val stm: io.keystead.Stm) {
    /** Reads a key's value, including this run's own writes. The result is null if the key does not exist. */
    public fun get(key: Bytes): CompletableFuture<Bytes?> = future { stm.get(key) }

    /** Reads a key's value, including this run's own writes. The result is null if the key does not exist. */
    public fun get(key: String): CompletableFuture<Bytes?> = get(Bytes(key))

    /** Writes a key when the function has ended. */
    public fun put(key: String, value: String): Unit = stm.put(key, value)

    /** Writes a key when the function has ended, and attaches it to a lease. 0 is none. */
    public fun put(key: Bytes, value: Bytes, lease: Long): Unit = stm.put(key, value, LeaseId(lease).takeIf { lease != 0L })

    /** Deletes a key when the function has ended. */
    public fun delete(key: Bytes): Unit = stm.delete(key)

    /** Deletes a key when the function has ended. */
    public fun delete(key: String): Unit = stm.delete(key)

    // From here on, bindings/generate writes the code.

    /** Reads the keys and values of a range, including this run's own writes. */
    public fun range(keys: Keys): CompletableFuture<Map<Bytes, Bytes>> = future { stm.range(keys) }
}
