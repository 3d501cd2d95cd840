// Barriers and queues.
#pragma once

#include <keystead/lock.hpp>

#include <algorithm>

namespace keystead {

/// A barrier by name. Go's `recipe.Barrier` uses the same ones.
template <class Face>
class BasicBarrier {
public:
    BasicBarrier(ks_client* client, std::string_view name) : client_(client), name_(name) {}

    /// Closes the barrier, so that `wait` waits. Returns whether it was open.
    Returns<Face, bool> hold() const {
        return Face::run(ks_barrier_hold(client_, detail::bytes(name_)), detail::number<bool>);
    }

    /// Opens the barrier, so that all who wait continue. Returns whether it was closed.
    Returns<Face, bool> release() const {
        return Face::run(ks_barrier_release(client_, detail::bytes(name_)), detail::number<bool>);
    }

    /// Waits until the barrier is released, even if it is held again at once.
    Returns<Face, void> wait() const {
        return Face::run(ks_barrier_wait(client_, detail::bytes(name_)), detail::nothing);
    }

    /// Waits for `timeout` at most. Then it fails with `ErrorKind::DeadlineExceeded`, or with `ErrorKind::Unavailable`
    /// if the cluster did not respond.
    Returns<Face, void> wait(std::chrono::milliseconds timeout) const {
        const std::int64_t limit = std::max<std::int64_t>(timeout.count(), 0);
        return Face::run(ks_barrier_wait_for(client_, detail::bytes(name_), limit), detail::nothing);
    }

private:
    detail::SharedClient client_;
    std::string name_;
};

template <class Face>
class BasicClaimedItem : public BasicLock<Face> {
public:
    using BasicLock<Face>::BasicLock;

    /// The item, as it was enqueued.
    std::string value() const { return detail::record<detail::text>(detail::checked(ks_claimed_item, this->handle_)); }

    /// The id of the item, which is the same in every delivery.
    std::string id() const { return detail::record<detail::text>(detail::checked(ks_claimed_id, this->handle_)); }

    /// How often the item has been delivered, including this time and to consumers that crashed.
    std::int64_t deliveries() const { return ks_claimed_deliveries(this->handle_); }

    /// Acknowledges the item, which removes it from the queue. Fails with `ErrorKind::LockLost` if the claim had ended
    /// before, so that another consumer may process the item too.
    Returns<Face, void> ack() const { return Face::run(ks_ack(this->handle_), detail::nothing); }

    /// Ends the claim after a failed attempt. The item returns to its place after at least `delay`, or moves to the
    /// dead-letter queue if this was its last attempt. Fails as `ack` does.
    Returns<Face, void> retry(std::chrono::milliseconds delay = {}) const {
        return Face::run(ks_retry(this->handle_, delay.count()), detail::nothing);
    }
};

/// How often a queue delivers an item before that moves to a dead-letter queue.
struct Attempts {
    /// An empty `queue` stands for the default, which is `queues/#dead/jobs` for `queues/jobs`.
    explicit Attempts(std::int64_t most, std::string_view queue = {}) : max_attempts(most), dead_letter(queue) {}

    std::int64_t max_attempts;
    std::string dead_letter;
};

/// An item that this consumer has claimed, with the guarantees of a `Lock`. It stays in the queue, hidden from other
/// consumers, until `ack`. It returns to its place if the claim is lost, unlocked or destroyed before that.
class [[nodiscard]] ClaimedItem : public detail::Owner<BasicClaimedItem, ks_unlock> {
public:
    using Owner::Owner;
};

/// A queue by name. Each item goes to one consumer at a time. Go's `recipe.Queue` uses the same ones.
template <class Face>
class BasicQueue {
public:
    BasicQueue(ks_client* client, std::string_view name) : client_(client), name_(name) {}

    /// Adds an item to the end.
    Returns<Face, void> enqueue(std::string_view item) const {
        return Face::run(ks_enqueue(client_, detail::bytes(name_), detail::bytes(item)), detail::nothing);
    }

    /// Claims the first available item, and waits if there is none. This is at-least-once delivery: the item returns to
    /// the queue unless it is acknowledged. After the timeout in `options` the call fails as `dequeue` does.
    Returns<Face, ClaimedItem> claim(const LockOptions& options = {}) const {
        const ks_lock_options raw = options.raw();
        return Face::run(ks_claim(client_, detail::bytes(name_), &raw), detail::object<ClaimedItem>);
    }

    /// The same, with a maximum of deliveries for each item.
    Returns<Face, ClaimedItem> claim(const Attempts& attempts, const LockOptions& options = {}) const {
        const ks_lock_options raw = options.raw();
        const ks_bytes dead_letter = detail::bytes(attempts.dead_letter);
        ks_call* call = ks_claim_limited(client_, detail::bytes(name_), attempts.max_attempts, dead_letter, &raw);
        return Face::run(call, detail::object<ClaimedItem>);
    }

    /// Counts the items, including those that are claimed or wait for a retry.
    Returns<Face, std::int64_t> length() const {
        return Face::run(ks_item_count(client_, detail::bytes(name_)), detail::number<std::int64_t>);
    }

    /// Removes the first available item, and waits if there is none. After `timeout` the call fails with
    /// `ErrorKind::DeadlineExceeded`, or with `ErrorKind::Unavailable` if the cluster did not respond. A timeout or a
    /// cancellation loses no item if the client stays open and reaches the cluster again. A crash before the item is
    /// processed loses it. `claim` has neither risk.
    Returns<Face, std::string> dequeue(std::optional<std::chrono::milliseconds> timeout = std::nullopt) const {
        const std::int64_t limit = timeout ? std::max<std::int64_t>(timeout->count(), 0) : -1;
        return Face::run(ks_dequeue(client_, detail::bytes(name_), limit), detail::record<detail::text>);
    }

private:
    detail::SharedClient client_;
    std::string name_;
};

}  // namespace keystead
