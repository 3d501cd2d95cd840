// The child processes of scenarios.
#pragma once

#include "scenarios.hpp"

#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstdio>

/// Pauses a child process and waits until all its threads have stopped, which `kill` does not.
inline void pause_child(pid_t child) {
    int status = 0;
    expect(::kill(child, SIGSTOP) == 0 && waitpid(child, &status, WUNTRACED) == child && WIFSTOPPED(status));
}

/// Runs a function in a forked child, which must return from it.
class Child {
public:
    template <class Work>
    explicit Child(Work work) : process_(fork()) {
        if (process_ != 0) return;
        try {
            work();
        } catch (const std::exception& error) {
            std::fprintf(stderr, "in a child: %s\n", error.what());
            _exit(1);
        }
        std::exit(0);
    }

    void pause() const { pause_child(process_); }
    void resume() const { expect(::kill(process_, SIGCONT) == 0); }

    void join() const {
        int status = 0;
        expect(waitpid(process_, &status, 0) == process_ && status == 0);
    }

private:
    pid_t process_;
};
