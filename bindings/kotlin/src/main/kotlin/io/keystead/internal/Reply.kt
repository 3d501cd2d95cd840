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

    /** Reads the response, or throws the error that the reply has instead. */
    inline fun <T> read(answer: Reply.() -> T): T {
        throwFailure()
        return answer()
    }

    fun throwFailure() {
        if (failed) throw error()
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
        /** Takes the next reply out of a block. */
        fun from(block: ByteBuffer): Reply {
            val length = block.getInt() - HEAD
            val token = block.getLong()
            val failed = block.get() != 0.toByte()
            val handle = block.getLong()
            return Reply(token, failed, handle, ByteArray(length).also { block.get(it) })
        }

        private const val HEAD = Int.SIZE_BYTES + 2 * Long.SIZE_BYTES + 1
    }
}
