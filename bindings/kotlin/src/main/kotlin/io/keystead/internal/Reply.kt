package io.keystead.internal

import io.keystead.Bytes
import io.keystead.ErrorKind
import io.keystead.KeyValue
import io.keystead.KeysteadException
import io.keystead.LeaseId
import io.keystead.Outcome
import io.keystead.Revision
import java.nio.ByteBuffer
import java.nio.ByteOrder
import kotlin.time.Duration
import kotlin.time.Duration.Companion.nanoseconds

/**
 * A packed reply, which `src/reply.rs` writes. Keys and values share its memory.
 *
 * [handle] is that of the object in the reply, or 0.
 */
internal class Reply private constructor(val token: Long, val failed: Boolean, val handle: Long, answer: ByteArray) {
    private val array = answer
    private val buffer = ByteBuffer.wrap(answer).order(ByteOrder.LITTLE_ENDIAN)

    /** The error that the reply has instead of a response. */
    var failure: KeysteadException? = null
        get() = field ?: if (failed) error().also { field = it } else null
        private set

    /** Whether the response did not fit into the heap. The native library does not know that, so a stream must not continue. */
    val isDropped: Boolean get() = failure?.cause is OutOfMemoryError

    /** Reads the response, or throws [failure]. */
    inline fun <T> read(answer: Reply.() -> T): T {
        throwFailure()
        try {
            return answer()
        } catch (full: OutOfMemoryError) {
            throw drop(full)
        }
    }

    fun throwFailure() {
        failure?.let { throw it }
    }

    /** Replaces the response with a [failure], and closes the object in it. */
    fun drop(cause: OutOfMemoryError): KeysteadException {
        Calls.close(handle)
        val message = "the response does not fit into the JVM's heap: read less at a time, or raise -Xmx; a write may have been applied"
        return KeysteadException(ErrorKind.TOO_LARGE, message, Outcome.UNKNOWN, code = 8).also {
            it.initCause(cause)
            failure = it
        }
    }

    fun flag(): Boolean = buffer.get() != 0.toByte()

    fun long(): Long = buffer.getLong()

    fun revision() = Revision(long())

    fun lease() = LeaseId(long())

    fun bytes(): Bytes {
        val length = buffer.getInt()
        val start = buffer.position()
        buffer.position(start + length)
        return Bytes.view(array, start, length)
    }

    fun text(): String = bytes().toString()

    fun duration(): Duration = long().nanoseconds

    inline fun <T> optional(read: Reply.() -> T): T? = if (flag()) read() else null

    inline fun <T> list(read: Reply.() -> T): List<T> = List(length()) { read() }

    fun length(): Int = buffer.getInt()

    fun error(): KeysteadException {
        val kind = ErrorKind.of(long())
        val code = long().toInt()
        val message = text()
        val outcome = Outcome.valueOf(text().uppercase())
        val retryable = flag()
        return KeysteadException.of(kind, message, outcome, retryable, code, text(), optional { KeyValue.read(this) })
    }

    companion object {
        /** Copies a reply out of [block], from which its size has been read. */
        fun from(block: ByteBuffer, sizeBytes: Long): Reply {
            val token = block.getLong()
            val failed = block.get() != 0.toByte()
            val handle = block.getLong()
            try {
                val answer = ByteArray(minOf(sizeBytes - HEAD, Int.MAX_VALUE.toLong()).toInt()).also { block.get(it) }
                return Reply(token, failed, handle, answer)
            } catch (full: OutOfMemoryError) {
                if (sizeBytes < SMALL_BYTES) throw full
                return Reply(token, true, handle, ByteArray(0)).apply { drop(full) }
            }
        }

        /** A smaller reply, such as the loss of a lock, needs no more memory than its failure would. */
        private const val SMALL_BYTES = 4096
        private const val HEAD = Int.SIZE_BYTES + 2 * Long.SIZE_BYTES + 1
    }
}
