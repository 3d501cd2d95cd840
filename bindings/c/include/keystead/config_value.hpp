// The last good value of a live configuration.
#pragma once

#include <keystead/cache.hpp>
#include <keystead/failure.hpp>
#include <keystead/fork_safe_mutex.hpp>

#include <functional>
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

/// One thread applies the changes, and any thread may read. A forked child continues with its copy.
template <class T>
class ConfigValue {
public:
    ConfigValue(std::string_view key, std::function<T(const std::string&)> parse, ConfigOptions<T> options)
        : key_(key), parse_(std::move(parse)), on_change_(std::move(options.on_change)) {
        if (options.default_value) current_ = std::make_shared<const T>(std::move(*options.default_value));
    }

    const std::string& key() const { return key_; }

    /// For messages.
    std::string name() const { return "the configuration \"" + key_ + "\""; }

    /// Null until there is a good value.
    std::shared_ptr<const T> current() const {
        const std::lock_guard<std::mutex> lock(mutex_);
        return current_;
    }

    /// Why the stored value is not the current one.
    std::optional<Error> rejection() const {
        const std::lock_guard<std::mutex> lock(mutex_);
        return rejection_;
    }

    /// Returns whether the notice has replaced the current value.
    bool apply(const CacheNotice& notice) {
        std::optional<std::string> stored;
        if (!notice.kvs.empty()) stored = notice.kvs.back().value;
        if (!notice.events.empty() && notice.events.back().kind == EventKind::Put) {
            stored = notice.events.back().kv.value;
        }
        if (has_read_ && stored == stored_) return false;
        if (!stored) return reject(stored, ErrorKind::NotFound, 5, " does not exist", "");

        std::shared_ptr<const T> value;
        try {
            value = std::make_shared<const T>(parse_(*stored));
        } catch (...) {
            return reject(stored, ErrorKind::InvalidArgument, 3, " is invalid", ": " + caught_message());
        }
        record(stored, std::move(value), std::nullopt);
        return true;
    }

    /// Passes the current value to the callback, if there is one.
    void notify() const {
        if (on_change_) logging_exception(name(), [this] { on_change_(*current()); });
    }

private:
    /// Throws if there is no value to keep. It does not log `details`, in which a parser may quote a secret.
    bool reject(const std::optional<std::string>& stored, ErrorKind kind, int code, const char* problem,
                const std::string& details) {
        if (!current_) throw local_error(kind, code, name() + problem + details);
        ks_log_mistake((name() + problem + "; keeping the current value").c_str());
        record(stored, current_, local_error(kind, code, name() + problem + details));
        return false;
    }

    void record(std::optional<std::string> stored, std::shared_ptr<const T> value, std::optional<Error> rejection) {
        // The old value's destructor runs after the mutex has been unlocked.
        const std::lock_guard<std::mutex> lock(mutex_);
        has_read_ = true;
        stored_.swap(stored);
        current_.swap(value);
        rejection_.swap(rejection);
    }

    std::string key_;
    std::function<T(const std::string&)> parse_;
    std::function<void(const T&)> on_change_;

    /// Guards the fields below. The thread that changes them reads them without it.
    std::mutex& mutex_ = fork_safe_mutex();
    bool has_read_ = false;
    /// The last value that was read. Nothing for a missing key.
    std::optional<std::string> stored_;
    std::shared_ptr<const T> current_;
    std::optional<Error> rejection_;
};

}  // namespace detail
}  // namespace keystead
