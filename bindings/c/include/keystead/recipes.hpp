// Barriers and queues.
#pragma once

#include <keystead/object.hpp>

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

    /// Waits until the barrier is open.
    Returns<Face, void> wait() const {
        return Face::run(ks_barrier_wait(client_, detail::bytes(name_)), detail::nothing);
    }

private:
    ks_client* client_;
    std::string name_;
};

/// A queue by name, in the store. Each item goes to one consumer. Go's `recipe.Queue` uses the same ones.
template <class Face>
class BasicQueue {
public:
    BasicQueue(ks_client* client, std::string_view name) : client_(client), name_(name) {}

    /// Adds an item to the end.
    Returns<Face, void> enqueue(std::string_view item) const {
        return Face::run(ks_enqueue(client_, detail::bytes(name_), detail::bytes(item)), detail::nothing);
    }

    /// Takes the first item, and waits if there is none. After `timeout` the call fails with
    /// `ErrorKind::DeadlineExceeded` and has taken nothing. Do not limit it with `Call::wait` instead, which may lose
    /// an item that is being taken.
    Returns<Face, std::string> dequeue(std::optional<std::chrono::milliseconds> timeout = std::nullopt) const {
        const std::int64_t limit = timeout ? std::max<std::int64_t>(timeout->count(), 0) : -1;
        return Face::run(ks_dequeue(client_, detail::bytes(name_), limit), detail::record<detail::text>);
    }

private:
    ks_client* client_;
    std::string name_;
};

}  // namespace keystead
