package io.keystead.junit

import io.keystead.Keys
import io.keystead.KeysteadException
import io.keystead.Server
import io.keystead.blocking.releasing
import java.util.concurrent.ConcurrentLinkedDeque

/** The members that no test is using. There are at most as many members as tests that ran at the same time. */
internal class MemberPool : AutoCloseable {
    private val idle = ConcurrentLinkedDeque<Member>()

    /** A member without keys. */
    fun take(): Member = idle.pollFirst() ?: Member()

    fun giveBack(member: Member) = if (member.empty()) idle.addFirst(member) else member.close()

    override fun close() = idle.forEach(Member::close)
}

/** A running member, with a client that no test gets. */
internal class Member : AutoCloseable {
    val server = Server().start()
    private val client = server.client()

    /** Deletes all keys. Returns false if a test has made that impossible, for example by killing the member or enabling authentication. */
    fun empty(): Boolean = try {
        val running = server.pid != null
        if (running) releasing { client.delete(Keys.all) }
        running
    } catch (_: KeysteadException) {
        false
    }

    override fun close() {
        client.close()
        server.close()
    }
}
