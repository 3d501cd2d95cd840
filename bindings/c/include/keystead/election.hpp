// Elections: one of several candidates leads, and publishes a value.
#pragma once

#include <keystead/lock.hpp>

namespace keystead {

template <class Face>
class BasicLeadership : public BasicLock<Face> {
public:
    using BasicLock<Face>::BasicLock;

    /// A number that is higher for each later leader: the fencing token.
    std::int64_t term() const { return this->fencing_token(); }

    /// Changes the value that observers of the election see.
    Returns<Face, void> proclaim(std::string_view value) const {
        return Face::run(ks_proclaim(this->handle_, detail::bytes(value)), detail::nothing);
    }

    /// Ends the leadership and waits for that.
    Returns<Face, void> resign() const { return this->unlock(); }
};

/// The lead of an election, with the guarantees of a `Lock`. Its destructor resigns, and waits for that for a
/// second at most.
class [[nodiscard]] Leadership : public detail::Owner<BasicLeadership, ks_unlock> {
public:
    using Owner::Owner;
};

enum class LeaderEventKind {
    /// `kv` leads, or has a new value.
    Leader = KS_LEADER_EVENT_KIND_LEADER,
    NoLeader = KS_LEADER_EVENT_KIND_NO_LEADER,
    /// The connection is lost. Who leads is not known until the next change.
    Disconnected = KS_LEADER_EVENT_KIND_DISCONNECTED,
};

/// A change of an election.
struct LeaderEvent {
    LeaderEventKind kind = LeaderEventKind::NoLeader;
    /// The leader's key with its value.
    std::optional<KeyValue> kv;
};

namespace detail {

inline LeaderEvent leader_event(const ks_leader_event& from) {
    return {static_cast<LeaderEventKind>(from.kind), optional(from.kv, key_value)};
}

}  // namespace detail

template <class Face>
class BasicLeaderObserver : public detail::View<ks_observer> {
public:
    using View::View;

    /// Waits for the next change of leader or value; the first call returns the current leader. A cancelled call
    /// loses none.
    Returns<Face, LeaderEvent> next() const {
        return Face::run(ks_observe_next(handle_), detail::record<detail::leader_event>);
    }
};

/// Reports the leader.
class LeaderObserver : public detail::Owner<BasicLeaderObserver> {
public:
    using Owner::Owner;
};

/// An election by name. Go's `concurrency.Election` uses the same ones.
template <class Face>
class BasicElection {
public:
    BasicElection(ks_client* client, std::string_view name) : client_(client), name_(name) {}

    /// Waits until this candidate leads. `value` is what observers see.
    Returns<Face, Leadership> campaign(std::string_view value, const LockOptions& options = {}) const {
        const ks_lock_options raw = options.raw();
        const auto call = ks_campaign(client_, detail::bytes(name_), detail::bytes(value), &raw);
        return Face::run(call, detail::object<Leadership>);
    }

    /// Reads who leads: the leader's key with its value.
    Returns<Face, std::optional<KeyValue>> leader() const {
        return Face::run(ks_leader(client_, detail::bytes(name_)), detail::optional_record<detail::key_value>);
    }

    /// Observes who leads. Sends no request.
    LeaderObserver observe() const {
        return LeaderObserver(detail::checked(ks_observe, client_, detail::bytes(name_)));
    }

private:
    ks_client* client_;
    std::string name_;
};

}  // namespace keystead
