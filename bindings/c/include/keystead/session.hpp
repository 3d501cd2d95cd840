// Leases, and sessions that keep one alive.
#pragma once

#include <keystead/failure.hpp>
#include <keystead/kv.hpp>

namespace keystead {

/// The state of a session, a lock or a leadership, according to the local clock.
enum class State {
    /// The lease was renewed recently.
    Active = KS_STATE_ACTIVE,
    /// A renewal is overdue. It is still held, and may yet be renewed.
    Suspect = KS_STATE_SUSPECT,
    Lost = KS_STATE_LOST,
};

/// Why a session, a lock or a leadership was lost.
enum class Loss {
    /// The server confirmed no renewal before the lease ran out.
    Expired = KS_LOSS_EXPIRED,
    /// It was closed here, or a client revoked the lease or deleted the key.
    Revoked = KS_LOSS_REVOKED,
    /// The server does not know the lease: the cluster was replaced, wiped or restored.
    Forgotten = KS_LOSS_FORGOTTEN,
    /// The server refused renewals until the lease ran out.
    AuthFailed = KS_LOSS_AUTH_FAILED,
    /// This process was paused until the lease ran out.
    Paused = KS_LOSS_PAUSED,
    /// It belongs to the parent process.
    Forked = KS_LOSS_FORKED,
};

/// A lease that was granted.
struct Lease {
    Header header;
    std::int64_t id = 0;
    /// The lifetime that the server granted.
    std::chrono::milliseconds ttl{};
};

/// The remaining time of a lease.
struct LeaseStatus {
    std::int64_t id = 0;
    /// Nothing if the lease does not exist.
    std::optional<std::chrono::milliseconds> remaining;
    /// The lifetime that the server granted.
    std::chrono::milliseconds ttl{};
    /// The attached keys, if they were asked for.
    std::vector<std::string> keys;
};

namespace detail {

inline std::optional<Loss> loss(std::int32_t from) {
    if (from == KS_LOSS_NONE) return std::nullopt;
    return static_cast<Loss>(from);
}

inline Lease lease(const ks_lease& from) {
    return {header(from.header), from.id, std::chrono::milliseconds(from.ttl_ms)};
}

inline LeaseStatus lease_status(const ks_lease_status& from) {
    LeaseStatus status{from.id, {}, std::chrono::milliseconds(from.ttl_ms), list(from.keys, from.len, text)};
    if (from.remaining_ms >= 0) status.remaining = std::chrono::milliseconds(from.remaining_ms);
    return status;
}

inline std::vector<std::int64_t> leases(const ks_leases& from) { return {from.ids, from.ids + from.len}; }

/// Receives the result or the error of the wait for a session's loss.
template <class Callback>
struct LossCallback {
    Callback callback;

    void operator()(Loss cause) {
        logging_exception("a session", [&] { callback(std::move(cause)); });
    }

    /// The wait itself fails only when the client is closed.
    void operator()(const Error&) { (*this)(Loss::Revoked); }
};

}  // namespace detail

template <class Face>
class BasicSession : public detail::View<ks_session> {
public:
    using View::View;

    /// The id of the session's lease, for `PutOptions::lease`.
    std::int64_t lease() const { return ks_session_lease(handle_); }
    /// The lifetime that the server granted.
    std::chrono::milliseconds ttl() const { return std::chrono::milliseconds(ks_session_ttl_ms(handle_)); }
    /// How long the lease stays valid if no further renewal succeeds.
    std::chrono::milliseconds remaining() const { return std::chrono::milliseconds(ks_session_remaining_ms(handle_)); }
    State state() const { return static_cast<State>(ks_session_state(handle_)); }
    /// Why the session was lost. Nothing while it is not.
    std::optional<Loss> loss() const { return detail::loss(ks_session_loss(handle_)); }

    /// Writes a key that is deleted when the session ends.
    Returns<Face, PutResult> put(std::string_view key, std::string_view value) const {
        const auto call = ks_session_put(handle_, detail::bytes(key), detail::bytes(value));
        return Face::run(call, detail::record<detail::put_result>);
    }

    /// Waits until the session is lost.
    Returns<Face, Loss> lost() const { return Face::run(ks_session_lost(handle_), detail::number<Loss>); }

    /// Closes the session and deletes its keys.
    Returns<Face, void> close() const { return Face::run(ks_session_close(handle_), detail::nothing); }
};

/// A lease that the client keeps alive. Its destructor ends it, which deletes the keys that are attached to it, and
/// waits for that for a second at most.
class [[nodiscard]] Session : public detail::Owner<BasicSession, ks_session_close> {
public:
    using Owner::Owner;

    /// Calls a function with the `Loss` when the session is lost. Its exception is logged. It runs in turn with the
    /// other callbacks; if those may block, use `on_lost_nonblocking`.
    template <class Callback>
    Running on_lost(Callback callback) const {
        const detail::LossCallback<Callback> each{std::move(callback)};
        return async().lost().then(each, each);
    }

    /// Like `on_lost`, but a blocked callback does not delay it. It must not block: see `Call::then_nonblocking`.
    template <class Callback>
    Running on_lost_nonblocking(Callback callback) const {
        const detail::LossCallback<Callback> each{std::move(callback)};
        return async().lost().then_nonblocking(each, each);
    }
};

}  // namespace keystead
