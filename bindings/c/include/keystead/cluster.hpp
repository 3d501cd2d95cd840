// Membership of the cluster.
#pragma once

#include <keystead/object.hpp>

namespace keystead {

/// A member of the cluster.
struct Member {
    std::uint64_t id = 0;
    /// Empty before its first start.
    std::string name;
    /// Where the other members reach it.
    std::vector<std::string> peer_urls;
    /// Where clients reach it.
    std::vector<std::string> client_urls;
    /// Whether it has no vote.
    bool is_learner = false;
};

namespace detail {

inline Member member(const ks_member& from) {
    return {from.id, from.name, texts(from.peer_urls, from.peer_urls_len),
            texts(from.client_urls, from.client_urls_len), from.is_learner};
}

inline std::vector<Member> members(const ks_members& from) { return list(from.members, from.len, member); }

}  // namespace detail

template <class Face>
class BasicCluster {
public:
    explicit BasicCluster(ks_client* client) : client_(client) {}

    /// Lists the members. With `linearizable` a quorum confirms the list; otherwise one member says what it knows.
    Returns<Face, std::vector<Member>> members(bool linearizable = true) const {
        return Face::run(ks_member_list(client_, linearizable), detail::record<detail::members>);
    }

    /// Adds a member. A learner has no vote.
    Returns<Face, Member> add_member(const std::vector<std::string>& peer_urls, bool is_learner = false) const {
        const auto urls = detail::texts(peer_urls);
        return Face::run(ks_member_add(client_, urls.data(), urls.size(), is_learner), detail::record<detail::member>);
    }

    /// Removes a member. Returns those that are left.
    Returns<Face, std::vector<Member>> remove_member(std::uint64_t id) const {
        return Face::run(ks_member_remove(client_, id), detail::record<detail::members>);
    }

    /// Changes the URLs at which the other members reach a member.
    Returns<Face, std::vector<Member>> update_member(std::uint64_t id,
                                                     const std::vector<std::string>& peer_urls) const {
        const auto urls = detail::texts(peer_urls);
        return Face::run(ks_member_update(client_, id, urls.data(), urls.size()), detail::record<detail::members>);
    }

    /// Promotes a learner to a voting member.
    Returns<Face, std::vector<Member>> promote_member(std::uint64_t id) const {
        return Face::run(ks_member_promote(client_, id), detail::record<detail::members>);
    }

private:
    ks_client* client_;
};

}  // namespace keystead
