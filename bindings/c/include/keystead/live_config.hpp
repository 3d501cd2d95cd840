// Live configurations: the parsed value of one key, which a cache keeps current.
#pragma once

#include <keystead/config_follower.hpp>
#include <keystead/thread.hpp>

namespace keystead {

/// The parsed value of one key, which follows every change: see `Client::config`. An invalid or deleted value is logged
/// once, and the last good one stays. Its destructor closes it, and so does `close` of its client.
///
/// In a forked child, the first call of `current` or `error` connects again, and waits up to half a second for the
/// current value. The updates and the callback continue from then on.
template <class T>
class [[nodiscard]] LiveConfig {
public:
    LiveConfig(ks_client* client, std::shared_ptr<detail::ConfigValue<T>> value)
        : client_(client), value_(std::move(value)) {
        auto follower = std::make_shared<Follower>(value_, client_);
        follower->start();
        run(std::move(follower));
    }

    LiveConfig(LiveConfig&&) noexcept = default;
    LiveConfig& operator=(LiveConfig&&) = delete;

    ~LiveConfig() {
        if (value_) close();
    }

    /// The last good value, also during an outage and after `close`. Sends no request.
    std::shared_ptr<const T> current() const {
        static_cast<void>(follower_of_this_process());
        return value_->current();
    }

    /// Why `current` may differ from the stored value: `InvalidArgument` with the parser's message, `NotFound`, the
    /// error of a cache, such as `Unavailable`, or whatever else has stopped the updates. `DeadlineExceeded` means that
    /// the parser or the callback has blocked for 10 s. Sends no request.
    std::optional<Error> error() const {
        const auto follower = follower_of_this_process();
        if (!follower) return detail::local_error(ErrorKind::Closed, 1, value_->name() + " was closed");
        if (auto stale = follower->error()) return stale;
        return value_->rejection();
    }

    /// Ends the updates, and waits for a running callback; none runs afterwards. The callback itself may call this.
    void close() const {
        std::unique_lock<std::mutex> lock(mutex_);
        is_closed_ = true;
        if (thread_->is_forked()) return;
        lock.unlock();
        follower_->close();
    }

private:
    using Follower = detail::ConfigFollower<T>;

    void run(std::shared_ptr<Follower> follower) const {
        thread_ = std::make_unique<detail::Thread>([follower] { follower->follow(); });
        follower_ = std::move(follower);
    }

    /// Starts one in a forked child. Null after `close`.
    Follower* follower_of_this_process() const {
        std::unique_lock<std::mutex> lock(mutex_);
        if (is_closed_) return nullptr;
        if (thread_->is_forked()) {
            const detail::Pointer<ks_client> own(detail::checked(ks_after_fork, client_, true));
            run(std::make_shared<Follower>(value_, own.get()));
        }
        lock.unlock();
        follower_->wait_for_first_value();
        return follower_.get();
    }

    detail::SharedClient client_;
    std::shared_ptr<detail::ConfigValue<T>> value_;

    /// Guards the fields below. The last two change only once in each process, so it is enough to check them under it.
    std::mutex& mutex_ = detail::fork_safe_mutex();
    mutable bool is_closed_ = false;
    mutable std::shared_ptr<Follower> follower_;
    mutable std::unique_ptr<detail::Thread> thread_;
};

}  // namespace keystead
