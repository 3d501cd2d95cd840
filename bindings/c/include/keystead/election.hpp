// Elections: one of several candidates leads, and publishes a value.
#pragma once

#include <keystead/candidate.hpp>

namespace keystead {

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

    /// Closes the observer. Waiting and later calls fail with `ErrorKind::Closed`.
    void close() const { ks_observer_close(handle_); }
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

    /// Campaigns on a thread of its own, and calls `work` there whenever this candidate is elected. Returns at once.
    ///
    /// `work` must return soon after its `StopSignal` is set. When it returns or throws, the candidate resigns and
    /// campaigns again a second later. It also outlasts outages and missing permissions. It ends if the client is
    /// closed, an argument is invalid or too large, or the session in `options` is lost. Each failure goes to
    /// `on_error`, by default to stderr. The manual's page on locks has the rules that all languages share.
    Candidate lead(std::string_view value, LeaderWork work, const LockOptions& options = {},
                   CandidateErrorHandler on_error = detail::print_candidate_error) const {
        auto campaign = [client = client_, name = name_, own = std::string(value), raw = options.raw()] {
            return Async::run(ks_campaign(client, detail::bytes(name), detail::bytes(own), &raw),
                              detail::object<Leadership>);
        };
        const bool has_own_session = options.session != nullptr;
        return Candidate({std::move(campaign), std::move(work), std::move(on_error), has_own_session, retry_refusals_});
    }

    /// The same election, whose `lead` does or does not keep campaigning after a refusal that an operator can repair,
    /// such as a missing permission or a wrong password. By default it does.
    [[nodiscard]] BasicElection with_retry_refusals(bool retry_refusals) const {
        BasicElection changed = *this;
        changed.retry_refusals_ = retry_refusals;
        return changed;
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
    detail::SharedClient client_;
    std::string name_;
    bool retry_refusals_ = true;
};

}  // namespace keystead
