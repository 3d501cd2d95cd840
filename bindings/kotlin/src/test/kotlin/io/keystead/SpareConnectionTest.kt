package io.keystead

import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.params.ParameterizedTest
import org.junit.jupiter.params.provider.ValueSource
import java.net.InetAddress
import java.net.InetSocketAddress
import java.net.ServerSocket
import java.net.Socket
import java.net.SocketTimeoutException

class SpareConnectionTest {
    @ParameterizedTest
    @ValueSource(booleans = [true, false])
    fun a_session_dials_a_second_endpoint_unless_the_spare_is_turned_off(wantsSpare: Boolean) = scenario {
        // A socket that is bound but does not listen keeps the port, and refuses connections.
        Socket().use { reserved ->
            reserved.reuseAddress = true
            reserved.bind(InetSocketAddress(InetAddress.getByName("127.0.0.1"), 0))
            val endpoints = arrayOf(Kind.KEYSTEAD.shared.endpoint!!, "127.0.0.1:${reserved.localPort}")
            Client(*endpoints) { if (!wantsSpare) spareConnection = false }.use { client ->
                client.session().use {
                    assertEquals(wantsSpare, isDialled(reserved, if (wantsSpare) 60_000 else FIRST_SPARE_MILLIS))
                }
            }
        }
    }

    private fun isDialled(reserved: Socket, limitMillis: Int) = ServerSocket(reserved.localPort, 1, reserved.localAddress).use { second ->
        second.soTimeout = limitMillis
        try {
            second.accept().close()
            true
        } catch (_: SocketTimeoutException) {
            false
        }
    }

    private companion object {
        /** A session is 2 to 4 s old at its first spare. */
        const val FIRST_SPARE_MILLIS = 4500
    }
}
