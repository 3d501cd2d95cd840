// Live configurations: the parsed value of one key, which a cache keeps current.
#pragma once

#include <keystead/cache.hpp>
#include <keystead/exit.hpp>
#include <keystead/thread.hpp>

#include <functional>
#include <mutex>
#include <type_traits>

namespace keystead {

template <class T>
struct ConfigOptions {
    /// The value to use until the key has a valid one.
    std::optional<T> default_value{};
    /// Runs on the configuration's thread whenever a new value has replaced the first or a later one.
    std::function<void(const T&)> on_change{};
};

namespace detail {

/// What a parser makes of a stored value.
template <class Parse>
using Parsed = std::decay_t<std::invoke_result_t<Parse&, const std::string&>>;

/// An error that does not come from the C library. `code` is gRPC's.
inline Error local_error(ErrorKind kind, int code, std::string message) {
    const auto owned = std::make_shared<std::pair<ks_error, std::string>>(ks_error{}, std::move(message));
    ks_error& raw = owned->first;
    raw.kind = static_cast<int>(kind);
    raw.retryable = kind == ErrorKind::Unavailable;
    raw.code = code;
    raw.message = owned->second.c_str();
    raw.endpoint = "";
    return Error(std::shared_ptr<const ks_error>(owned, &raw));
}

/// What a configuration shares with its thread.
template <class T>
class ConfigState {
public:
    /// Takes the first value.
    ConfigState(Cache cache, std::string_view key, std::function<T(const std::string&)> parse, ConfigOptions<T> options)
        : cache_(std::move(cache)),
          changes_(cache_.subscribe()),
          name_("the configuration \"" + std::string(key) + "\""),
          parse_(std::move(parse)),
          on_change_(std::move(options.on_change)) {
        if (options.default_value) current_ = std::make_shared<const T>(std::move(*options.default_value));
        if (!is_loaded(key)) {
            if (current_) return;
            throw local_error(ErrorKind::Unavailable, 14, name_ + " has no default, and the cluster is unavailable");
        }
        if (const auto first = changes_.next()) apply(*first);
    }

    void follow() {
        try {
            for (const CacheNotice& notice : changes_) {
                const std::lock_guard<std::recursive_mutex> lock(calling_);
                permit_.run([&] {
                    if (!closed_.is_set() && apply(notice) && on_change_) notify();
                });
            }
        } catch (const Error&) {
            // `error` reports why the cache has ended.
            return;
        }
    }

    const Cache& cache() const { return cache_; }

    std::shared_ptr<const T> current() const {
        const std::lock_guard<std::mutex> lock(mutex_);
        return current_;
    }

    std::optional<Error> rejection() const {
        const std::lock_guard<std::mutex> lock(mutex_);
        return rejection_;
    }

    void close() {
        closed_.set();
        cache_.close();
        const std::lock_guard<std::recursive_mutex> idle(calling_);
    }

private:
    bool is_loaded(std::string_view key) const {
        try {
            static_cast<void>(cache_.get(key));
            return true;
        } catch (const Error& error) {
            if (error.kind() != ErrorKind::Unavailable) throw;
            return false;
        }
    }

    /// Returns whether the notice has replaced the current value.
    bool apply(const CacheNotice& notice) {
        std::optional<std::string> stored;
        if (!notice.kvs.empty()) stored = notice.kvs.back().value;
        if (!notice.events.empty() && notice.events.back().kind == EventKind::Put) {
            stored = notice.events.back().kv.value;
        }
        if (std::exchange(has_read_, true) && stored == stored_) return false;
        stored_ = std::move(stored);

        if (!stored_) return reject(ErrorKind::NotFound, 5, " does not exist", "");
        std::shared_ptr<const T> value;
        try {
            value = std::make_shared<const T>(parse_(*stored_));
        } catch (const std::exception& error) {
            return reject(ErrorKind::InvalidArgument, 3, " is invalid", std::string(": ") + error.what());
        } catch (...) {
            return reject(ErrorKind::InvalidArgument, 3, " is invalid", "");
        }
        const std::lock_guard<std::mutex> lock(mutex_);
        current_.swap(value);
        rejection_.reset();
        return true;
    }

    /// Throws if there is no value to keep. It does not log `details`, in which a parser may quote a secret.
    bool reject(ErrorKind kind, int code, const char* problem, const std::string& details) {
        if (!current()) throw local_error(kind, code, name_ + problem + details);
        ks_log_mistake((name_ + problem + "; keeping the current value").c_str());
        const std::lock_guard<std::mutex> lock(mutex_);
        rejection_ = local_error(kind, code, name_ + problem + details);
        return false;
    }

    void notify() const {
        try {
            on_change_(*current());
        } catch (const std::exception& error) {
            ks_log_mistake(("the callback of " + name_ + " threw an exception: " + error.what()).c_str());
        }
    }

    Cache cache_;
    CacheSubscription changes_;
    std::string name_;
    std::function<T(const std::string&)> parse_;
    std::function<void(const T&)> on_change_;
    bool has_read_ = false;
    /// The last value that was read. Nothing for a missing key.
    std::optional<std::string> stored_;

    Flag closed_;
    ExitPermit permit_;
    /// Held while the parser or the callback runs.
    std::recursive_mutex calling_;

    /// Guards the two fields below.
    mutable std::mutex mutex_;
    std::shared_ptr<const T> current_;
    std::optional<Error> rejection_;
};

}  // namespace detail

/// The parsed value of one key, which follows every change: see `Client::config`. An invalid or deleted value is logged
/// once, and the last good one stays. Its destructor closes it, and so does `close` of its client.
template <class T>
class [[nodiscard]] LiveConfig {
public:
    explicit LiveConfig(std::shared_ptr<detail::ConfigState<T>> state)
        : state_(std::move(state)), thread_(std::make_unique<detail::Thread>([own = state_] { own->follow(); })) {}

    LiveConfig(LiveConfig&&) noexcept = default;
    LiveConfig& operator=(LiveConfig&&) = delete;

    ~LiveConfig() {
        if (thread_) close();
    }

    /// The last good value, also during an outage and after `close`. Sends no request. In a forked child it throws
    /// `ErrorKind::Forked`, because nothing would update the value there.
    std::shared_ptr<const T> current() const {
        if (thread_->is_forked()) throw state_->cache().error().value();
        return state_->current();
    }

    /// Why `current` may differ from the stored value: `InvalidArgument` with the parser's message, `NotFound`, or the
    /// error of a cache, such as `Unavailable`. Sends no request.
    std::optional<Error> error() const {
        if (auto stale = state_->cache().error()) return stale;
        return state_->rejection();
    }

    /// Ends the updates, and waits for a running callback; none runs afterwards. The callback itself may call this.
    void close() const {
        if (!thread_->is_forked()) state_->close();
    }

private:
    std::shared_ptr<detail::ConfigState<T>> state_;
    std::unique_ptr<detail::Thread> thread_;
};

}  // namespace keystead
