package io.keystead

import io.keystead.internal.Reply
import io.keystead.internal.Request
import io.keystead.internal.await

/** The members of the cluster. */
public class Cluster internal constructor(private val client: Client) {
    /** Lists the members. A quorum confirms the list, unless [linearizable] is false. */
    public suspend fun members(linearizable: Boolean = true): List<Member> = client.request("Client.members").flag(linearizable).members()

    /** Adds a member. A learner does not vote until it is promoted. */
    public suspend fun addMember(peerUrls: List<String>, isLearner: Boolean = false): Member =
        client.request("Client.addMember").texts(peerUrls).flag(isLearner).await { Member.read(this) }

    /** Removes a member, and returns the others. */
    public suspend fun removeMember(id: Long): List<Member> = client.request("Client.removeMember").long(id).members()

    /** Changes the URLs at which the other members reach this one. */
    public suspend fun updateMember(id: Long, peerUrls: List<String>): List<Member> =
        client.request("Client.updateMember").long(id).texts(peerUrls).members()

    /** Makes a learner a voting member. */
    public suspend fun promoteMember(id: Long): List<Member> = client.request("Client.promoteMember").long(id).members()

    private suspend fun Request.members() = await { list { Member.read(this) } }
}

/** A member of the cluster. */
public data class Member(
    val id: Long,
    val name: String,
    val peerUrls: List<String>,
    val clientUrls: List<String>,
    val isLearner: Boolean,
) {
    internal companion object {
        fun read(reply: Reply) = Member(reply.long(), reply.text(), reply.list { text() }, reply.list { text() }, reply.flag())
    }
}
