// A mutex for what a forked child needs from its parent.
#pragma once

#include <mutex>

#ifndef _WIN32
#include <pthread.h>
#endif

namespace keystead::detail {

/// `fork` waits for it, so a child finds it free, and what it guards whole. No code of the application may run while it
/// is locked. Each shared library has its own, so an object keeps a reference to the one that it began with.
#ifndef _WIN32
__attribute__((visibility("hidden")))
#endif
inline std::mutex& fork_safe_mutex() {
    // It is never destroyed, so it works throughout the exit.
    static std::mutex& only = *new std::mutex;
#ifndef _WIN32
    [[maybe_unused]] static const int at_fork =
        ::pthread_atfork([] { only.lock(); }, [] { only.unlock(); }, [] { only.unlock(); });
#endif
    return only;
}

}  // namespace keystead::detail
