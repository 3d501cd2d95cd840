package io.keystead.async

import io.keystead.Member
import java.util.concurrent.CompletableFuture

/** The members of the cluster. */
public class Cluster internal constructor(private val cluster: io.keystead.Cluster) {

    // From here on, bindings/generate writes the code.

    /** Lists the members. A quorum confirms the list, unless [linearizable] is false. */
    @JvmOverloads
    public fun members(linearizable: Boolean = true): CompletableFuture<List<Member>> = future { cluster.members(linearizable) }

    /** Adds a member. A learner does not vote until it is promoted. */
    @JvmOverloads
    public fun addMember(peerUrls: List<String>, isLearner: Boolean = false): CompletableFuture<Member> =
        future { cluster.addMember(peerUrls, isLearner) }

    /** Removes a member, and returns the others. */
    public fun removeMember(id: Long): CompletableFuture<List<Member>> = future { cluster.removeMember(id) }

    /** Changes the URLs at which the other members reach this one. */
    public fun updateMember(id: Long, peerUrls: List<String>): CompletableFuture<List<Member>> =
        future { cluster.updateMember(id, peerUrls) }

    /** Makes a learner a voting member. */
    public fun promoteMember(id: Long): CompletableFuture<List<Member>> = future { cluster.promoteMember(id) }
}
