package io.keystead.internal

import io.keystead.Bytes
import io.keystead.Keys
import io.keystead.LeaseId
import io.keystead.Revision
import java.nio.ByteBuffer
import java.nio.ByteOrder
import kotlin.time.Duration

/** A packed request: its length, a token, the name of a method, and the method's arguments, which `src/arguments.rs` reads. */
internal class Request(method: String) {
    private var buffer = ByteBuffer.allocate(FIRST_SIZE).order(ByteOrder.LITTLE_ENDIAN).position(METHOD)

    init {
        text(method)
    }

    fun flag(flag: Boolean) = apply { room(1).put(if (flag) 1 else 0) }

    fun long(number: Long) = apply { room(Long.SIZE_BYTES).putLong(number) }

    fun revision(revision: Revision?) = long(revision?.number ?: 0)

    fun bytes(bytes: Bytes) = apply {
        length(bytes.size)
        bytes.writeTo(room(bytes.size))
    }

    fun text(text: String) = apply {
        val encoded = text.toByteArray()
        length(encoded.size)
        room(encoded.size).put(encoded)
    }

    fun duration(duration: Duration) = long(duration.inWholeNanoseconds)

    /** How long a call may take. An infinite duration is no limit. */
    fun limit(limit: Duration?) = optional(limit?.takeIf { it.isFinite() }) { duration(it) }

    fun lease(lease: LeaseId?) = optional(lease) { long(it.id) }

    fun keys(keys: Keys) = apply {
        optional(keys.key) { bytes(it) }
        optional(keys.end) { bytes(it) }
        optional(keys.prefix) { bytes(it) }
        optional(keys.from) { bytes(it) }
    }

    inline fun <T : Any> optional(value: T?, write: Request.(T) -> Unit) = apply {
        flag(value != null)
        if (value != null) write(value)
    }

    inline fun <T> list(values: Collection<T>, write: Request.(T) -> Unit) = apply {
        length(values.size)
        for (value in values) write(value)
    }

    fun texts(texts: Collection<String>) = list(texts) { text(it) }

    fun length(length: Int) = apply { room(Int.SIZE_BYTES).putInt(length) }

    /** The whole request, ready to be submitted. */
    fun submitted(token: Long): ByteBuffer {
        buffer.putInt(0, buffer.position() - Int.SIZE_BYTES).putLong(Int.SIZE_BYTES, token)
        return buffer.flip()
    }

    /** The method and its arguments, without a token. */
    fun called(): ByteBuffer = buffer.slice(METHOD, buffer.position() - METHOD)

    private fun room(size: Int): ByteBuffer {
        if (buffer.remaining() < size) {
            val larger = maxOf(buffer.capacity() * 2, buffer.position() + size)
            buffer = ByteBuffer.allocate(larger).order(ByteOrder.LITTLE_ENDIAN).put(buffer.flip())
        }
        return buffer
    }

    private companion object {
        const val FIRST_SIZE = 128
        const val METHOD = Int.SIZE_BYTES + Long.SIZE_BYTES
    }
}
