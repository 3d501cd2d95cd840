package io.keystead

import io.keystead.internal.cancelledOnLoss
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.delay
import kotlinx.coroutines.isActive
import kotlinx.coroutines.runBlocking
import org.junit.jupiter.api.Assertions.assertFalse
import org.junit.jupiter.api.Test
import org.junit.jupiter.api.assertThrows
import kotlin.coroutines.CoroutineContext
import kotlin.coroutines.EmptyCoroutineContext

class CancelledOnLossTest {
    @Test
    fun a_body_takes_no_step_after_a_loss_that_is_not_reported_yet() = assertNoStep(Dispatchers.Default) { true }

    /** An event loop ends a `delay` without another look at the job. */
    @Test
    fun on_an_event_loop_the_body_is_no_longer_active() = assertNoStep(EmptyCoroutineContext) { isActive }

    private fun assertNoStep(context: CoroutineContext, goesOn: CoroutineScope.() -> Boolean) {
        var loss: Loss? = null
        var stepped = false
        assertThrows<LockLostException> {
            runBlocking(context) {
                cancelledOnLoss("the outer lock", { loss }, { awaitCancellation() }) {
                    cancelledOnLoss("the inner lock", { null }, { awaitCancellation() }) {
                        loss = Loss.PAUSED
                        delay(100)
                        stepped = goesOn()
                    }
                }
            }
        }
        assertFalse(stepped)
    }
}
