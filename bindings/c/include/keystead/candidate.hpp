// Candidates that run a function while they lead, and then campaign again.
#pragma once

#include <keystead/failure.hpp>
#include <keystead/leadership.hpp>
#include <keystead/thread.hpp>

#include <condition_variable>
#include <cstdio>
#include <functional>
#include <mutex>

namespace keystead {

namespace detail {

class Campaigns;

/// What a candidate's thread shares with the callbacks of its calls and with its owner. The mutex guards all fields.
struct Candidacy {
    std::mutex mutex;
    std::condition_variable changed;
    bool closed = false;
    bool active = true;
    /// The leadership, from the election until the resignation.
    std::optional<Leadership> leadership;
    bool lost = false;
    /// Why the running campaign has failed.
    std::optional<Error> refusal;
    std::optional<Error> error;

    template <class Change>
    void change(Change apply) {
        const std::lock_guard<std::mutex> lock(mutex);
        apply();
        changed.notify_all();
    }

    template <class Condition>
    bool wait(Condition holds, std::optional<std::chrono::milliseconds> limit = std::nullopt) {
        std::unique_lock<std::mutex> lock(mutex);
        if (limit) return changed.wait_for(lock, *limit, holds);
        changed.wait(lock, holds);
        return true;
    }
};

}  // namespace detail

/// Signals the function of `Election::lead` to return: the leadership is lost, or the candidate is being closed.
class StopSignal {
public:
    bool requested() const { return wait_for(std::chrono::milliseconds(0)); }

    /// Waits for the signal.
    void wait() const {
        candidacy_.wait([this] { return is_set(); });
    }

    /// Waits for the signal, for `limit` at most. Returns whether it is set.
    bool wait_for(std::chrono::milliseconds limit) const {
        return candidacy_.wait([this] { return is_set(); }, limit);
    }

private:
    friend class detail::Campaigns;

    explicit StopSignal(detail::Candidacy& candidacy) : candidacy_(candidacy) {}

    bool is_set() const { return candidacy_.closed || candidacy_.lost || !candidacy_.leadership->held(); }

    detail::Candidacy& candidacy_;
};

/// The work of a leader.
using LeaderWork = std::function<void(const Leadership&, const StopSignal&)>;

/// A callback for errors of the campaign, the leadership or the leader's function. Its own exception is logged.
using CandidateErrorHandler = std::function<void(const std::exception&)>;

namespace detail {

inline void print_candidate_error(const std::exception& error) {
    std::fprintf(stderr, "keystead: a campaign or a leader's work failed: %s\n", error.what());
}

/// The loop on a candidate's thread.
class Campaigns {
public:
    std::function<Call<Leadership>()> campaign;
    LeaderWork work;
    CandidateErrorHandler on_error;
    bool has_own_session = false;
    bool retry_refusals = true;

    void run(Candidacy& shared) const {
        const Finally ending([&] { shared.change([&] { shared.active = false; }); });
        while (const auto pause = attempt(shared)) {
            if (shared.wait([&] { return shared.closed; }, pause)) return;
        }
    }

private:
    /// Campaigns and leads once. Returns the pause before the next attempt, or nothing to give up.
    std::optional<std::chrono::milliseconds> attempt(Candidacy& shared) const {
        try {
            const auto loss = is_elected(shared) ? lead(shared) : std::nullopt;
            if (loss) report(shared, *loss, *loss);
            return pause_after(nullptr);
        } catch (const Error& error) {
            report(shared, error, error);
            ks_error failure{};
            failure.kind = static_cast<std::int32_t>(error.kind());
            failure.retryable = error.retryable();
            return pause_after(&failure);
        }
    }

    std::optional<std::chrono::milliseconds> pause_after(const ks_error* failure) const {
        const std::chrono::milliseconds pause(ks_campaign_pause_ms(failure, has_own_session, retry_refusals));
        return pause.count() < 0 ? std::nullopt : std::optional(pause);
    }

    bool is_elected(Candidacy& shared) const {
        Running running = campaign().then_nonblocking(
            [&](Leadership elected) {
                shared.change([&] {
                    shared.leadership = std::move(elected);
                    shared.lost = false;
                    shared.error.reset();
                });
            },
            [&](const Error& error) { shared.change([&] { shared.refusal = error; }); });
        shared.wait([&] { return shared.closed || shared.leadership || shared.refusal; });
        // No callback runs after this, so only this thread writes the two fields.
        running.cancel();
        if (const auto refusal = std::exchange(shared.refusal, std::nullopt)) throw *refusal;
        return shared.leadership.has_value();
    }

    /// Runs the work and resigns. Returns the loss of the leadership, if there was one.
    std::optional<Error> lead(Candidacy& shared) const {
        const auto on_loss = [&](const auto&) { shared.change([&] { shared.lost = true; }); };
        std::optional<Running> watching;
        const Finally resigning([&] {
            if (watching) watching->cancel();
            // Its destructor resigns, which must not wait under the mutex.
            std::optional<Leadership> ended;
            shared.change([&] { ended.swap(shared.leadership); });
        });
        watching = shared.leadership->async().lost().then_nonblocking(on_loss, on_loss);
        run_work(shared);
        return error_of(ks_guard_check, shared.leadership->handle());
    }

    /// Reports an exception of the work, unless the leadership is lost, which explains it.
    void run_work(Candidacy& shared) const {
        const auto failed = [&](const Error& error, const std::exception& thrown) {
            if (shared.leadership->held()) report(shared, error, thrown);
        };
        const auto wrapped = [](const std::string& message) {
            return local_error(ErrorKind::Internal, 2, "the leader's function threw an exception: " + message);
        };
        try {
            const StopSignal stop(shared);
            if (!stop.requested()) work(*shared.leadership, stop);
        } catch (const Error& error) {
            failed(error, error);
        } catch (const std::exception& thrown) {
            failed(wrapped(thrown.what()), thrown);
        } catch (...) {
            const Error error = wrapped(caught_message());
            failed(error, error);
        }
    }

    /// Makes `error` the candidate's, and passes `thrown` to its handler.
    void report(Candidacy& shared, const Error& error, const std::exception& thrown) const {
        shared.change([&] { shared.error = error; });
        const bool is_client_closed = error.kind() == ErrorKind::Closed && !shared.leadership;
        if (!is_client_closed) logging_exception("a candidate", [&] { on_error(thrown); });
    }
};

}  // namespace detail

/// A candidate that runs a function whenever it leads: see `Election::lead`. Its destructor closes it.
class [[nodiscard]] Candidate {
public:
    explicit Candidate(detail::Campaigns campaigns)
        : shared_(std::make_shared<detail::Candidacy>()),
          thread_(std::make_unique<detail::Thread>(
              [shared = shared_, loop = std::move(campaigns)] { loop.run(*shared); })) {}

    Candidate(Candidate&&) noexcept = default;
    Candidate& operator=(Candidate&&) = delete;

    ~Candidate() {
        if (thread_) close();
    }

    /// Whether this candidate leads, according to the local clock. Sends no request.
    bool leads() const {
        return !is_forked() && read([this] { return shared_->leadership && shared_->leadership->held(); });
    }

    /// Whether it still leads or campaigns. False after `close`, and after an error that no retry can overcome.
    bool active() const {
        return !is_forked() && read([this] { return shared_->active; });
    }

    /// Why the last campaign or term failed. Nothing if none has failed since this candidate was last elected. An
    /// exception of the leader's function that is no `Error` has the kind `Internal`.
    std::optional<Error> error() const {
        return is_forked() ? std::nullopt : read([this] { return shared_->error; });
    }

    /// Signals the function to stop, without waiting. The candidate leaves the election when it has returned.
    void stop() const {
        if (!is_forked()) shared_->change([this] { shared_->closed = true; });
    }

    /// Signals the function to stop, waits until it has returned, and leaves the election. The function itself may
    /// call this, which does not wait.
    void close() const {
        stop();
        if (!is_forked() && !thread_->is_current()) shared_->wait([this] { return !shared_->active; });
    }

private:
    bool is_forked() const { return thread_->is_forked(); }

    template <class Read>
    std::invoke_result_t<Read> read(Read field) const {
        const std::lock_guard<std::mutex> lock(shared_->mutex);
        return field();
    }

    std::shared_ptr<detail::Candidacy> shared_;
    std::unique_ptr<detail::Thread> thread_;
};

}  // namespace keystead
