// The thread of an object that runs functions of the application, such as a candidate or the listener of a watch.
#pragma once

#include <memory>
#include <thread>
#include <utility>

#ifndef _WIN32
#include <unistd.h>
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
    bool is_forked() const { return process() != process_; }

private:
#ifdef _WIN32
    static long process() { return 0; }
#else
    static long process() { return ::getpid(); }
#endif

    long process_ = process();
    std::unique_ptr<std::thread> thread_;
    std::thread::id id_;
};

}  // namespace keystead::detail
