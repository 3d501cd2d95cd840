// Clients, and what pauses, forks and exits do to them.
#include "children.hpp"

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include <netinet/in.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

namespace {

/// Lets one process wait for another.
class Gate {
public:
    Gate() { expect(pipe(ends_) == 0); }
    Gate(const Gate&) = delete;
    Gate& operator=(const Gate&) = delete;
    ~Gate() { ::close(ends_[0]), ::close(ends_[1]); }

    void open() const { expect(::write(ends_[1], "", 1) == 1); }
    void wait() const {
        char byte;
        expect(::read(ends_[0], &byte, 1) == 1);
    }

private:
    int ends_[2];
};

std::ptrdiff_t entries(const char* directory) {
    return std::distance(std::filesystem::directory_iterator(directory), {});
}

}  // namespace

SCENARIO(a_client_connects_to_whoever_answers) {
    const std::string nobody = "http://127.0.0.1:1", url = client.endpoints()[0];
    const Client here(nobody + "," + url, patient());
    expect(here.endpoints() == std::vector{nobody, url});
    // Two pointers in braces would also make a `std::string`, of the memory between them.
    expect(Client({nobody.c_str(), url.c_str()}, patient()).endpoints() == here.endpoints());
    for (int round = 0; round < 4; ++round) expect(!here.get("nothing"));
    const auto status = here.connection_status();
    expect(status.connected && status.cause.empty() && status.endpoint == url);
    expect(status.calls == 4 && status.failures == 0 && status.lost_sessions == 0);
    here.ready(30s);
    const std::vector<std::string> synced = here.sync_endpoints();
    expect(synced.size() == 1 && !here.at(synced[0]).get("nothing"));
}

SCENARIO(a_profile_supplies_what_is_not_given) {
    const Server server;
    const auto folder = std::filesystem::temp_directory_path() / ("keystead-profile-" + std::to_string(getpid()));
    ConnectOptions options = patient();
    options.profile = folder;
    fails(ErrorKind::InvalidArgument, Client("", options));
    std::filesystem::create_directory(folder);
    std::ofstream(folder / "endpoints") << server.endpoint();
    expect(Client("", options).endpoints() == std::vector{server.endpoint()});
    std::filesystem::remove_all(folder);
}

SCENARIO(a_deadline_ends_a_call_to_a_member_that_hangs) {
    const Server server;
    const Client here = server.client(patient());
    here.put("k", "v");
    const Client hasty = here.with_options({300ms});
    const auto member = static_cast<pid_t>(server.pid());
    expect(member > 0);
    pause_child(member);
    const Error failed = failure([&] { hasty.put("k", "w"); });
    expect(failed.kind() == ErrorKind::DeadlineExceeded && failed.outcome() == Outcome::Unknown && !failed.retryable());
    expect(kill(member, SIGCONT) == 0 && here.get("k"));
}

SCENARIO(a_closed_client_says_so) {
    const Client here = connect_again();
    const Client view = here.with_namespace("view/");
    expect(!here.closed());
    here.close();
    here.close();
    expect(here.closed() && view.closed());
    fails(ErrorKind::Closed, view.get("k"));
    fails(ErrorKind::Closed, here.lock("k"));
}

SCENARIO(a_holder_that_is_frozen_is_told_before_it_writes) {
    const Gate held, go_on;
    const Child holder([&] {
        const Client here = connect_again();
        LockOptions options;
        options.ttl = 5s;
        const Lock lock = here.lock("x", options);
        held.open();
        go_on.wait();
        expect(!lock.held() && lock.loss());
        fails(ErrorKind::LockLost, lock.put("data", "stale"));
    });
    held.wait();
    holder.pause();
    const Lock lock = other.lock("x");
    lock.put("data", "fresh");
    go_on.open();
    holder.resume();
    holder.join();
    expect(client.get("data")->value == "fresh");
}

SCENARIO(a_child_has_a_client_of_its_own) {
    Lock lock = client.lock("x");
    Session session = client.session(10s);
    Watch watch = client.watch("k");
    const Child child([&] {
        fails(ErrorKind::Forked, client.get("k"));
        fails(ErrorKind::Forked, watch.next());
        expect(lock.loss() == Loss::Forked && session.loss() == Loss::Forked);
        // The child's destructors release nothing of the parent.
        { const Lock end = std::move(lock); }
        { const Session end = std::move(session); }
        const Client here = connect_again();
        expect(!here.try_lock("x"));
        here.lock("y").put("k", "of the child");
    });
    child.join();
    expect(watch.next()->events[0].kv.value == "of the child");
    lock.check();
    expect(session.state() == State::Active);
}

SCENARIO(an_exit_with_calls_under_way_is_clean) {
    LockOptions options;
    options.ttl = 10min;
    options.timeout = LIMIT;
    for (const bool runs_destructors : {false, true}) {
        const Child child([&] {
            const Client here = connect_again();
            const Lock lock = here.lock("x", options);
            const Watch watch = here.watch("k");
            // Destructors end calls, and a callback may still hear of that. An exit without them runs none.
            const auto callback = [=](auto&&...) {
                if (!runs_destructors) _exit(2);
            };
            for (int round = 0; round < 25; ++round) {
                here.async().lock("x", options).then(callback, callback);
                watch.async().next_batch().then(callback, callback);
                here.async().queue("q").dequeue().then(callback, callback);
            }
            if (!runs_destructors) std::exit(0);
        });
        child.join();
        (void)client.lock("x", options);
    }
}

SCENARIO(nothing_is_left_behind) {
    const auto open_and_close = [] {
        const Client here = connect_again();
        const Watch watch = here.watch("w");
        const Session session = here.session(60s);
        LockOptions options;
        options.session = &session;
        const Lock lock = here.lock("x", options);
        const auto never_sent = here.async().get("k");
        auto change = watch.async().next_batch().then([](auto&&) {}, [](auto&&) {});
        change.cancel();
    };
    for (int round = 0; round < 10; ++round) open_and_close();
    const auto threads = entries("/proc/self/task"), descriptors = entries("/proc/self/fd");
    for (int round = 0; round < 20; ++round) open_and_close();
    until([&] { return entries("/proc/self/fd") <= descriptors; });
    expect(entries("/proc/self/task") <= threads);
}

SCENARIO(a_session_dials_a_second_endpoint_unless_the_spare_is_turned_off) {
    // A session is 2 to 4 s old at its first spare.
    constexpr int FIRST_SPARE_MS = 4500;
    for (const bool wants_spare : {true, false}) {
        pollfd second{socket(AF_INET, SOCK_STREAM, 0), POLLIN, 0};
        sockaddr_in address{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
        socklen_t size = sizeof address;
        auto* generic = reinterpret_cast<sockaddr*>(&address);
        expect(bind(second.fd, generic, size) == 0 && getsockname(second.fd, generic, &size) == 0);
        ConnectOptions options = patient();
        if (!wants_spare) options.spare_connection = false;
        const Client here(client.endpoints().front() + ",127.0.0.1:" + std::to_string(ntohs(address.sin_port)), options);
        const Session session = here.session(10s);
        // Until now the port has refused connections, so the client uses the member.
        expect(listen(second.fd, 1) == 0);
        expect(poll(&second, 1, wants_spare ? 60'000 : FIRST_SPARE_MS) == (wants_spare ? 1 : 0));
        expect(close(second.fd) == 0);
    }
}
