// The thread of an object that runs functions of the application, such as a candidate or the listener of a watch.
#pragma once

#include <atomic>
#include <memory>
#include <thread>
#include <utility>

#ifndef _WIN32
#include <pthread.h>
#endif

namespace keystead::detail {

/// A thread that its destructor joins, except on that thread itself and in a forked child.
class Thread {
public:
    template <class Work>
    explicit Thread(Work work) : thread_(std::make_unique<std::thread>(std::move(work))), id_(thread_->get_id()) {}

    Thread(const Thread&) = delete;
    Thread& operator=(const Thread&) = delete;

    ~Thread() {
        if (is_forked()) {
            static_cast<void>(thread_.release());
        } else if (is_current()) {
            thread_->detach();
        } else {
            thread_->join();
        }
    }

    bool is_current() const { return id_ == std::this_thread::get_id(); }

    /// A forked child has no such thread, and must not touch what that one locks or waits on.
    bool is_forked() const { return *forks_ != generation_; }

private:
    // A process id would not do, because a descendant can get the same one. Each shared library has its own count.
#ifndef _WIN32
    __attribute__((visibility("hidden")))
#endif
    static const std::atomic<long>& forks() {
        static std::atomic<long> count{0};
#ifndef _WIN32
        [[maybe_unused]] static const int at_fork = ::pthread_atfork(nullptr, nullptr, [] { ++count; });
#endif
        return count;
    }

    const std::atomic<long>* forks_ = &forks();
    long generation_ = *forks_;
    std::unique_ptr<std::thread> thread_;
    std::thread::id id_;
};

}  // namespace keystead::detail
