// Native memory in which packed bytes cross the boundary; see `src/blocks.rs`.
package io.keystead.internal

import com.sun.jna.Pointer
import io.keystead.internal.uniffi.allocateBlock
import io.keystead.internal.uniffi.blockLength
import io.keystead.internal.uniffi.freeBlock
import java.nio.ByteBuffer
import java.nio.ByteOrder

/** Copies one or more requests into a new block. The native function that receives the block frees it. */
internal fun blockOf(requests: List<ByteBuffer>): Long {
    Library.load()
    val length = requests.sumOf { it.remaining().toLong() }
    val block = allocateBlock(length.toULong())
    requests.forEach(Pointer(block).getByteBuffer(0, length)::put)
    return block
}

/** A block of replies, which may be larger than one `ByteBuffer`. Closing it frees it. */
internal class ReplyBlock(private val block: Long) : AutoCloseable {
    private val length = blockLength(block).toLong()
    private var offset = 0L

    /** Copies the next reply into the heap. Null after the last one. If this throws, it has consumed nothing. */
    fun next(): Reply? {
        if (offset == length) return null
        val rest = Pointer(block).getByteBuffer(offset, minOf(length - offset, Int.MAX_VALUE.toLong())).order(ByteOrder.LITTLE_ENDIAN)
        val sizeBytes = rest.getInt().toUInt().toLong()
        return Reply.from(rest, sizeBytes).also { offset += sizeBytes }
    }

    override fun close() = freeBlock(block)
}
