// Health checks of registered endpoints.
#pragma once

#include <keystead/values.hpp>

#include <exception>
#include <functional>
#include <mutex>
#include <utility>

namespace keystead {

/// What is 0 or empty has its default.
struct CheckOptions {
    /// The time from the start of one run to the start of the next. By default two seconds.
    std::chrono::milliseconds interval{};
    /// A run that takes longer has failed. By default two seconds.
    std::chrono::milliseconds timeout{};
    /// After this many failed runs in a row the endpoint leaves the registry. By default 3.
    int failure_threshold = 0;
    /// After this many passed runs in a row it returns. By default 1.
    int success_threshold = 0;
    /// This and the following options are for a URL with TLS, and mean the same as in `ConnectOptions`.
    std::string ca{};
    std::string cert{};
    std::string key{};
    std::string server_name{};
    bool insecure_skip_verify = false;
};

/// Why an endpoint is failing.
struct CheckFailure {
    std::string reason;
    /// When it began to count as failing, by the clock of its host.
    std::chrono::system_clock::time_point since;
};

namespace detail {

class RawCheck;

inline CheckFailure check_failure(const ks_check_failure& from) {
    return {from.reason, std::chrono::system_clock::from_time_t(from.since)};
}

}  // namespace detail

/// A health check for `register_endpoint`.
class Check {
public:
    /// Asks a server. `http://` and `https://` pass with a status from 200 to 399, `tcp://HOST:PORT` if the port
    /// accepts a connection, `grpc://HOST:PORT[/SERVICE]` and `grpcs://` if gRPC's health service says SERVING.
    static Check url(std::string url, CheckOptions options = {}) { return {std::move(url), {}, std::move(options)}; }

    /// Calls a function on a thread of its own. It fails if it returns false or throws, and `what()` is then the
    /// reason. While a call hangs, every run fails by the timeout and the function is not called again.
    ///
    /// What the function refers to must outlive the `Registration`, whose destructor waits for a running function. If a
    /// call of `async()` fails, the function may still be running, so there it must own what it uses.
    template <class Function>
    static Check function(Function function, CheckOptions options = {}) {
        using Result = std::decay_t<std::invoke_result_t<Function&>>;
        static_assert(std::is_void_v<Result> || std::is_same_v<Result, bool>, "a check returns bool or nothing");
        if constexpr (std::is_void_v<Result>) {
            auto passes = [run = std::move(function)]() mutable { return run(), true; };
            return {{}, std::move(passes), std::move(options)};
        } else {
            return {{}, std::move(function), std::move(options)};
        }
    }

private:
    friend class detail::RawCheck;

    Check(std::string address, std::function<bool()> passes, CheckOptions options)
        : url_(std::move(address)), passes_(std::move(passes)), options_(std::move(options)) {}

    std::string url_;
    std::function<bool()> passes_;
    CheckOptions options_;
};

namespace detail {

/// A check for one call of the C library, which shares a copy of its function.
class RawCheck {
public:
    explicit RawCheck(const Check& check) : check_(check), shared_(std::make_shared<Shared>()) {
        shared_->passes = check.passes_;
    }

    /// The result must be passed to the library, which releases its share.
    ks_check share() const {
        const CheckOptions& options = check_.options_;
        ks_check raw{};
        raw.size = sizeof raw;
        if (check_.passes_) {
            raw.function = run;
            raw.user = new std::shared_ptr<Shared>(shared_);
            raw.release = release;
        } else {
            raw.url = check_.url_.c_str();
        }
        raw.interval_ms = options.interval.count();
        raw.timeout_ms = options.timeout.count();
        raw.failure_threshold = options.failure_threshold;
        raw.success_threshold = options.success_threshold;
        raw.ca = optional_text(options.ca);
        raw.cert = optional_text(options.cert);
        raw.key = optional_text(options.key);
        raw.server_name = optional_text(options.server_name);
        raw.insecure_skip_verify = options.insecure_skip_verify;
        return raw;
    }

    /// Waits for a running function, and prevents further calls.
    void stop() const {
        const std::lock_guard<std::mutex> idle(shared_->running);
        shared_->passes = nullptr;
    }

private:
    struct Shared {
        std::mutex running;
        std::function<bool()> passes;
        std::string reason;
        bool has_thrown = false;
    };

    static const char* run(void* user) noexcept {
        Shared& shared = **static_cast<std::shared_ptr<Shared>*>(user);
        const std::lock_guard<std::mutex> running(shared.running);
        try {
            return shared.passes && shared.passes() ? nullptr : "the check returned false";
        } catch (const std::exception& error) {
            shared.reason = error.what();
        } catch (...) {
            shared.reason = "the check threw an exception";
        }

        if (!std::exchange(shared.has_thrown, true)) {
            ks_log_mistake(("a health check threw an exception: " + shared.reason).c_str());
        }
        return shared.reason.c_str();
    }

    static void release(void* user) noexcept { delete static_cast<std::shared_ptr<Shared>*>(user); }

    const Check& check_;
    std::shared_ptr<Shared> shared_;
};

}  // namespace detail
}  // namespace keystead
