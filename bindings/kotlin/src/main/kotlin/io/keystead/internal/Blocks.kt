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

/** Reads a block of replies and frees it. */
internal inline fun <T> readBlock(block: Long, read: (ByteBuffer) -> T): T {
    try {
        return read(Pointer(block).getByteBuffer(0, blockLength(block).toLong()).order(ByteOrder.LITTLE_ENDIAN))
    } finally {
        freeBlock(block)
    }
}
