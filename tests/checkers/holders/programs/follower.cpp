// A follower in C++. ../followers.py describes what it does.
#include <keystead.hpp>

#include <iostream>

using namespace keystead;
using namespace std::chrono_literals;

static void report(const std::string& what, const std::string& state) {
    std::printf("%s %s\n", what.c_str(), state.c_str());
    std::fflush(stdout);
}

/// Repeats `step` on a thread until its object is closed.
static std::jthread follow(const std::string& what, std::function<void()> step) {
    return std::jthread([=] {
        while (true) {
            try {
                step();
            } catch (const Error& error) {
                if (error.kind() == ErrorKind::Closed) return report(what, "ended");
                report(what, "stale");
                std::this_thread::sleep_for(200ms);
            }
        }
    });
}

int main(int, char** arguments) {
    const std::string name = arguments[2];
    const Client client(arguments[1], {.user = "follower", .password = "secret"});
    const Resolver resolver = client.resolve("services/api");
    const Cache cache = client.cache(prefix("config/"));
    const LeaderObserver observer = client.election("elections/observed").observe();
    const Endpoint own{"10.0.0.1:80", client.get("metadata")->value};
    const Registration registration = client.register_endpoint("services/" + name, own, 2s);
    const auto lead = [](const Leadership&, const StopSignal& stop) {
        report("candidate", "leads");
        stop.wait();
        report("candidate", "stale");
    };
    const Candidate candidate = client.election("elections/" + name).lead(name, lead, {.ttl = 2s});

    std::vector<Endpoint> seen;
    CacheSubscription changes = cache.subscribe();
    RegistrationState state = RegistrationState::Lost;
    const auto next_endpoints = [&] { report("resolver", (seen = resolver.changed(seen))[0].metadata); };
    const auto next_value = [&] {
        changes.next();
        report("cache", cache.get("config/value")->value);
    };
    const auto next_leader = [&] {
        const LeaderEvent event = observer.next();
        report("observer", event.kv ? event.kv->value : "stale");
    };
    const auto next_state = [&] {
        state = registration.state_changed(state);
        report("registration", state == RegistrationState::Registered ? "registered" : "stale");
    };
    const std::jthread threads[] = {follow("resolver", next_endpoints), follow("cache", next_value),
                                    follow("observer", next_leader), follow("registration", next_state)};
    const std::jthread errors([&](const std::stop_token& stop) {
        for (; !stop.stop_requested(); std::this_thread::sleep_for(100ms)) {
            const auto of_resolver = resolver.error(), of_cache = cache.error();
            report("resolver.error", of_resolver ? of_resolver->what() : "none");
            report("cache.error", of_cache ? of_cache->what() : "none");
        }
    });

    for (std::string line; std::getline(std::cin, line);) {
        if (line == "gc") {
            report("gc", "done");
            continue;
        }
        resolver.close();
        cache.close();
        observer.close();
        registration.withdraw();
        candidate.close();
        report("candidate", "ended");
    }
}
