package io.keystead

import io.keystead.async.acquiring
import io.keystead.async.each
import kotlinx.coroutines.flow.flowOf
import org.junit.jupiter.api.Assertions.assertTrue
import org.junit.jupiter.api.Test
import java.util.concurrent.CountDownLatch
import java.util.concurrent.ForkJoinPool
import java.util.concurrent.TimeUnit.SECONDS
import kotlin.coroutines.Continuation
import kotlin.coroutines.resume
import kotlin.coroutines.suspendCoroutine

/** The futures and listeners of the Java client. */
class FuturesTest {
    @Test
    fun a_result_that_arrives_while_its_future_is_cancelled_is_closed() {
        lateinit var call: Continuation<AutoCloseable>
        val closed = CountDownLatch(1)
        assertTrue(acquiring<AutoCloseable>("a lock") { suspendCoroutine { call = it } }.cancel(true))
        call.resume(AutoCloseable(closed::countDown))
        assertTrue(closed.await(60, SECONDS))
    }

    @Test
    fun listeners_that_block_do_not_delay_each_other() {
        val count = minOf(ForkJoinPool.getCommonPoolParallelism() + 1, 100)
        val running = CountDownLatch(count)
        val listeners = List(count) {
            flowOf(Unit).each {
                running.countDown()
                assertTrue(running.await(60, SECONDS))
            }
        }
        listeners.forEach { it.get() }
    }
}
