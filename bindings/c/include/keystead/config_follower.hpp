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
        try {
            if (!changes_ && !open()) release_readers();
            for (const CacheNotice& notice : *changes_) apply(notice);
        } catch (const Error& error) {
            if (!closed_.is_set() && error.kind() != ErrorKind::Closed && error.kind() != ErrorKind::Forked) {
                ks_log_mistake((value_->name() + " no longer follows its key: " + error.what()).c_str());
            }
            const std::lock_guard<std::mutex> lock(mutex_);
            failure_ = error;
        }
        release_readers();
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
        return cache_ ? cache_->error() : failure_;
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
    /// Opens the cache. Returns whether it has loaded the key, which is not yet so after an offline start.
    bool open() {
        Cache cache = Call<Cache>(opening_, object<Cache>).wait();
        changes_.emplace(cache.subscribe());
        const std::lock_guard<std::mutex> lock(mutex_);
        cache_.emplace(std::move(cache));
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
        permit_.run([&] {
            const bool has_changed = !closed_.is_set() && value_->apply(notice);
            release_readers();
            if (has_changed) value_->notify();
        });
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
    /// Why there is no cache.
    std::optional<Error> failure_;
    bool holds_readers_ = true;
    std::condition_variable readers_released_;
};

}  // namespace keystead::detail
