// A holder in C++: holder LOCK TTL_SECS. ../journal.py describes its commands and events.
//
// It asks with callbacks, and works on a thread that owns the lock. A cancelled thread leaves by an exception.
#include <keystead.hpp>

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>

using namespace std::chrono_literals;

namespace {

constexpr int steps_to_stop = 5;

struct Attempt {
    std::string number;
    std::atomic<bool> finished = false;
    std::atomic<bool> cancelled = false;

    void say(const std::string& event) const { std::fputs((number + " " + event + "\n").c_str(), stdout); }

    void step() const {
        if (cancelled) throw std::runtime_error("cancelled");
        say("working");
        std::this_thread::sleep_for(20ms);
    }

    void work(const keystead::Lock lock) const {
        if (!lock.held()) return;
        say("began");
        while (lock.held() && !finished) step();
        if (!lock.held()) say("told");
        for (int count = 0; count < steps_to_stop; count++) step();
    }
};

keystead::Running take(keystead::Call<keystead::Lock> call, const std::shared_ptr<Attempt>& attempt) {
    const auto hold = [attempt](keystead::Lock lock) {
        try {
            attempt->work(std::move(lock));
        } catch (const std::runtime_error& error) {
            attempt->say(std::string("failed ") + error.what());
        }
        attempt->say("done");
    };
    const auto report = [attempt](const keystead::Error& error) {
        attempt->say(error.kind() == keystead::ErrorKind::LockTimeout ? "busy" : std::string("failed ") + error.what());
        attempt->say("done");
    };
    return call.then([hold](keystead::Lock lock) { std::thread(hold, std::move(lock)).detach(); }, report);
}

}  // namespace

int main(int, char** arguments) {
    std::setvbuf(stdout, nullptr, _IOLBF, BUFSIZ);
    const keystead::Client client(std::getenv("ETCDCTL_ENDPOINTS"));
    std::shared_ptr<Attempt> attempt;
    std::optional<keystead::Running> call;
    for (std::string command; std::cin >> command && command != "exit";) {
        if (command == "take") {
            attempt = std::make_shared<Attempt>();
            int limit_ms = 0;
            std::cin >> attempt->number >> limit_ms;
            keystead::LockOptions options{.ttl = std::chrono::seconds(std::stoi(arguments[2]))};
            if (limit_ms > 0) options.timeout = std::chrono::milliseconds(limit_ms);
            call = take(client.async().lock(arguments[1], options), attempt);
        } else if (command == "finish") {
            attempt->finished = true;
        } else {
            attempt->cancelled = true;
            if (call->cancel()) attempt->say("done");
        }
    }
    // Unlike a return, this leaves the client open, as a program does that exits from deep in its calls.
    std::exit(0);
}
