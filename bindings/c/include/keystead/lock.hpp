// Locks, reader-writer locks and semaphores.
#pragma once

#include <keystead/session.hpp>
#include <keystead/txn.hpp>

namespace keystead {

/// How a lock is taken.
struct LockOptions {
    /// How long to wait until the lock is free. By default without a limit. After it the call fails with
    /// `ErrorKind::LockTimeout`, or with `ErrorKind::Unavailable` if the cluster did not respond. Zero tries once.
    std::optional<std::chrono::milliseconds> timeout = std::nullopt;
    /// How long the lock outlives a holder that was killed, at least a second. By default ten seconds.
    std::chrono::milliseconds ttl{};
    /// The lock belongs to this session, instead of one that the client shares between locks. Not together with `ttl`.
    const Session* session = nullptr;

    ks_lock_options raw() const {
        ks_lock_options raw{};
        raw.size = sizeof raw;
        if (timeout) raw.timeout_ms = timeout->count();
        raw.no_wait = timeout && timeout->count() <= 0;
        raw.ttl_ms = ttl.count();
        if (session != nullptr) raw.session = session->handle();
        return raw;
    }
};

/// A client that holds a lock or waits for it.
struct LockClient {
    /// Nothing for users of Go's packages and for candidates of an election.
    std::optional<Process> process;
    /// Its key in the lock's queue. Deleting the key takes the lock away.
    std::string key;
    std::int64_t lease = 0;
    std::int64_t fencing_token = 0;
};

/// A held lock. It may also be a semaphore, a reader-writer lock or an election.
struct LockQueue {
    std::string name;
    std::vector<LockClient> holders;
    /// In the order in which they get the lock.
    std::vector<LockClient> waiters;
};

namespace detail {

inline LockClient lock_client(const ks_lock_client& from) {
    return {optional(from.process, process), text(from.key), from.lease, from.fencing_token};
}

inline LockQueue lock_queue(const ks_lock_queue& from) {
    return {text(from.name), list(from.holders, from.holders_len, lock_client),
            list(from.waiters, from.waiters_len, lock_client)};
}

inline std::vector<LockQueue> locks(const ks_locks& from) { return list(from.locks, from.len, lock_queue); }

}  // namespace detail

template <class Face>
class BasicLock : public detail::View<ks_guard> {
public:
    using View::View;

    /// A number that is higher for each later holder. Pass it to other systems, which refuse lower ones.
    std::int64_t fencing_token() const { return ks_guard_fencing_token(handle_); }
    /// The key that stands for the lock.
    std::string key() const { return detail::record<detail::text>(detail::checked(ks_guard_key, handle_)); }
    /// The lease that the key is attached to.
    std::int64_t lease() const { return ks_guard_lease(handle_); }
    State state() const { return static_cast<State>(ks_guard_state(handle_)); }
    /// Why the lock was lost. Nothing while it is held.
    std::optional<Loss> loss() const { return detail::loss(ks_guard_loss(handle_)); }
    /// Whether the lock is held, according to the local clock. Sends no request.
    bool held() const { return state() != State::Lost; }
    /// Throws `ErrorKind::LockLost`, with the reason, unless the lock is held. Sends no request.
    void check() const { detail::checked(ks_guard_check, handle_); }

    /// Writes one key if the lock is still held, which the server checks in the same step. Otherwise it writes nothing
    /// and fails with `ErrorKind::LockLost`. The options must have no condition.
    Returns<Face, PutResult> put(std::string_view key, std::string_view value, const PutOptions& options = {}) const {
        const ks_put_options raw = options.raw();
        const auto call = ks_guard_put(handle_, detail::bytes(key), options.value(value), &raw);
        return Face::run(call, detail::record<detail::put_result>);
    }

    /// Runs a transaction if the lock is still held, which the server checks in the same step. Otherwise neither branch
    /// runs, and the call fails with `ErrorKind::LockLost`.
    Returns<Face, TxnResult> txn(const Txn& txn) const {
        return Face::run(ks_guard_txn(handle_, detail::RawTxn(txn).get()), detail::record<detail::txn_result>);
    }

    /// Waits until the lock is lost or released.
    Returns<Face, Loss> lost() const { return Face::run(ks_guard_lost(handle_), detail::number<Loss>); }

    /// Releases the lock and waits for that. Fails with `ErrorKind::LockLost` if it was lost before. Releasing it again
    /// does nothing.
    Returns<Face, void> unlock() const { return Face::run(ks_unlock(handle_), detail::nothing); }
};

/// A held lock or permit. Its destructor releases it, and waits for that for a second at most.
class [[nodiscard]] Lock : public detail::Owner<BasicLock, ks_unlock> {
public:
    using Owner::Owner;
};

/// A lock that many readers or one writer hold.
template <class Face>
class BasicRwLock {
public:
    BasicRwLock(ks_client* client, std::string_view name) : client_(client), name_(name) {}

    /// Waits until no writer holds the lock.
    Returns<Face, Lock> read(const LockOptions& options = {}) const {
        const ks_lock_options raw = options.raw();
        return Face::run(ks_read_lock(client_, detail::bytes(name_), &raw), detail::object<Lock>);
    }

    /// Takes the lock if no writer holds it.
    Returns<Face, std::optional<Lock>> try_read(const LockOptions& options = {}) const {
        const ks_lock_options raw = options.raw();
        return Face::run(ks_try_read_lock(client_, detail::bytes(name_), &raw), detail::optional_object<Lock>);
    }

    /// Waits until the lock is free.
    Returns<Face, Lock> write(const LockOptions& options = {}) const {
        const ks_lock_options raw = options.raw();
        return Face::run(ks_write_lock(client_, detail::bytes(name_), &raw), detail::object<Lock>);
    }

    /// Takes the lock if it is free.
    Returns<Face, std::optional<Lock>> try_write(const LockOptions& options = {}) const {
        const ks_lock_options raw = options.raw();
        return Face::run(ks_try_write_lock(client_, detail::bytes(name_), &raw), detail::optional_object<Lock>);
    }

private:
    detail::SharedClient client_;
    std::string name_;
};

/// A lock that several holders share, each with one permit.
template <class Face>
class BasicSemaphore {
public:
    BasicSemaphore(ks_client* client, std::string_view name, std::int64_t permits)
        : client_(client), name_(name), permits_(permits) {}

    /// Waits until a permit is free.
    Returns<Face, Lock> acquire(const LockOptions& options = {}) const {
        const ks_lock_options raw = options.raw();
        return Face::run(ks_acquire(client_, detail::bytes(name_), permits_, &raw), detail::object<Lock>);
    }

    /// Takes a permit if one is free.
    Returns<Face, std::optional<Lock>> try_acquire(const LockOptions& options = {}) const {
        const ks_lock_options raw = options.raw();
        return Face::run(ks_try_acquire(client_, detail::bytes(name_), permits_, &raw), detail::optional_object<Lock>);
    }

private:
    detail::SharedClient client_;
    std::string name_;
    std::int64_t permits_;
};

}  // namespace keystead
