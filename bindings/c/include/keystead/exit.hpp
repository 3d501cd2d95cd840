// Ends the callbacks of watch listeners when the process exits, because the globals that they use are then destroyed.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdlib>
#include <thread>

#ifndef _WIN32
#include <pthread.h>
#endif

namespace keystead::detail {

/// Lets callbacks run until the exit begins. One that is created later, by a static destructor, does not end.
class ExitPermit {
public:
    /// Runs `callback` unless the permit has ended. The exit waits for it for a second at most.
    template <class Callback>
    void run(Callback callback) const {
        const Counted counted(*state_);
        if (state_->exiting == was_exiting_) callback();
    }

private:
    /// It has no destructor, so it works throughout the exit.
    struct State {
        std::atomic<bool> exiting{false};
        std::atomic<int> running{0};
    };

    class Counted {
    public:
        explicit Counted(State& counts) : counts_(counts) {
            ++counts_.running;
            ++running_here();
        }

        Counted(const Counted&) = delete;
        Counted& operator=(const Counted&) = delete;

        ~Counted() {
            --running_here();
            --counts_.running;
        }

    private:
        State& counts_;
    };

    /// A callback may be what calls `exit` or `fork`.
    static int& running_here() {
        thread_local int count = 0;
        return count;
    }

    static void end(State& ending) {
        ending.exiting = true;
        const auto limit = std::chrono::steady_clock::now() + std::chrono::seconds(1);
        while (ending.running > running_here() && std::chrono::steady_clock::now() < limit) {
            std::this_thread::sleep_for(std::chrono::milliseconds(1));
        }
    }

    // Each shared library has its own, because unloading one runs its exit handlers.
#ifndef _WIN32
    __attribute__((visibility("hidden")))
#endif
    static State& state() {
        static State only;
        [[maybe_unused]] static const int at_exit = std::atexit([] { end(only); });
#ifndef _WIN32
        [[maybe_unused]] static const int at_fork =
            ::pthread_atfork(nullptr, nullptr, [] { only.running = running_here(); });
#endif
        return only;
    }

    State* state_ = &state();
    bool was_exiting_ = state_->exiting;
};

}  // namespace keystead::detail
