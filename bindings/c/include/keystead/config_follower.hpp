// Passes the changes of a key to the value of a live configuration, within one process.
#pragma once

#include <keystead/config_value.hpp>
#include <keystead/exit.hpp>

#include <condition_variable>

namespace keystead::detail {

/// What a configuration shares with its thread.
template <class T>
class ConfigFollower {
public:
    ConfigFollower(std::shared_ptr<ConfigValue<T>> value, ks_client* client)
        : value_(std::move(value)),
          opening_(ks_cache_open(client, Keys(value_->key()).raw(), 0)),
          failure_(local_error(ErrorKind::Unavailable, 14, value_->name() + " is waiting for the cluster")) {}

    /// Takes the first value on this thread. Throws if there is neither a good one nor a default.
    void start() {
        if (open()) {
            if (const auto first = changes_->next()) value_->apply(*first);
        } else if (!value_->current()) {
            throw local_error(ErrorKind::Unavailable, 14,
                              value_->name() + " has no default, and the cluster is unavailable");
        }
        release_readers();
    }

    /// Applies the changes until the cache ends. Opens the cache first, unless `start` has done that.
    void follow() {
        // This remains if the parser or the callback calls `pthread_exit`.
        Error cause = local_error(ErrorKind::Internal, 13, "the thread of " + value_->name() + " has exited");
        const Finally ending([&] { end(cause); });
        try {
            if (!changes_ && !open()) release_readers();
            for (const CacheNotice& notice : *changes_) apply(notice);
            cause = local_error(ErrorKind::Closed, 1, value_->name() + " was closed");
        } catch (const Error& error) {
            cause = error;
        } catch (...) {
            cause = local_error(ErrorKind::Internal, 13, caught_message());
        }
    }

    /// Waits until the value is current or the cluster has failed, but only briefly after this object's creation.
    void wait_for_first_value() {
        std::unique_lock<std::mutex> lock(mutex_);
        if (std::chrono::steady_clock::now() >= readers_deadline_) return;
        readers_released_.wait_until(lock, readers_deadline_, [this] { return !holds_readers_; });
    }

    /// Why the value may be stale.
    std::optional<Error> error() const {
        const std::lock_guard<std::mutex> lock(mutex_);
        if (failure_) return failure_;
        if (auto stale = cache_->error()) return stale;
        if (!busy_since_ || std::chrono::steady_clock::now() - *busy_since_ < STALL_LIMIT) return std::nullopt;
        return local_error(ErrorKind::DeadlineExceeded, 4,
                           value_->name() + " is not updated: its parser or callback blocks");
    }

    /// Waits for a running callback.
    void close() {
        closed_.set();
        ks_cancel(opening_);
        {
            const std::lock_guard<std::mutex> lock(mutex_);
            if (cache_) cache_->close();
        }
        const std::lock_guard<std::recursive_mutex> idle(calling_);
    }

private:
    /// After this, `error` reports a parser or callback that has not returned. The Rust client has the same limit.
    static constexpr std::chrono::seconds STALL_LIMIT{10};

    /// Opens the cache. Returns whether it has loaded the key, which is not yet so after an offline start.
    bool open() {
        Cache cache = Call<Cache>(opening_, object<Cache>).wait();
        changes_.emplace(cache.subscribe());
        const std::lock_guard<std::mutex> lock(mutex_);
        cache_.emplace(std::move(cache));
        failure_.reset();
        if (closed_.is_set()) cache_->close();
        try {
            static_cast<void>(cache_->get(value_->key()));
            return true;
        } catch (const Error& error) {
            if (error.kind() != ErrorKind::Unavailable) throw;
            return false;
        }
    }

    void apply(const CacheNotice& notice) {
        const std::lock_guard<std::recursive_mutex> lock(calling_);
        bool is_exiting = true;
        set_busy_since(std::chrono::steady_clock::now());
        permit_.run([&] {
            is_exiting = false;
            const bool has_changed = !closed_.is_set() && value_->apply(notice);
            release_readers();
            if (has_changed) value_->notify();
        });
        set_busy_since(std::nullopt);
        if (is_exiting) throw local_error(ErrorKind::Closed, 1, "the process is exiting");
    }

    void set_busy_since(std::optional<std::chrono::steady_clock::time_point> time) {
        const std::lock_guard<std::mutex> lock(mutex_);
        busy_since_ = time;
    }

    void end(const Error& cause) {
        if (!closed_.is_set() && cause.kind() != ErrorKind::Closed && cause.kind() != ErrorKind::Forked) {
            ks_log_mistake((value_->name() + " no longer follows its key: " + cause.what()).c_str());
        }
        {
            const std::lock_guard<std::mutex> lock(mutex_);
            failure_ = cause;
        }
        release_readers();
    }

    void release_readers() {
        const std::lock_guard<std::mutex> lock(mutex_);
        holds_readers_ = false;
        readers_released_.notify_all();
    }

    std::shared_ptr<ConfigValue<T>> value_;
    /// `open` runs this call, which ends its handle.
    ks_call* opening_;
    std::optional<CacheSubscription> changes_;
    Flag closed_;
    ExitPermit permit_;
    /// Held while the parser or the callback runs.
    std::recursive_mutex calling_;
    std::chrono::steady_clock::time_point readers_deadline_ =
        std::chrono::steady_clock::now() + std::chrono::milliseconds(500);

    /// Guards the fields below.
    mutable std::mutex mutex_;
    std::optional<Cache> cache_;
    /// Why there is no cache yet, or why the updates have ended.
    std::optional<Error> failure_;
    /// When the parser was called, until the callback has returned.
    std::optional<std::chrono::steady_clock::time_point> busy_since_;
    bool holds_readers_ = true;
    std::condition_variable readers_released_;
};

}  // namespace keystead::detail
