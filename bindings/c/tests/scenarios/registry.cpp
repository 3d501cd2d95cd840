// Health checks, draining, shared addresses and the choice of an endpoint.
#include "scenarios.hpp"

#include <atomic>

#include <arpa/inet.h>
#include <unistd.h>

namespace {

const Endpoint HERE{"10.0.0.1:80"};

void reach(const Registration& registration, RegistrationState wanted) {
    for (auto state = registration.state(); state != wanted;) {
        state = registration.async().state_changed(state).wait(LIMIT);
    }
}

std::size_t found(const Resolver& resolver) {
    resolver.sync();
    return resolver.endpoints().size();
}

}  // namespace

SCENARIO(an_endpoint_leaves_while_its_check_fails) {
    std::atomic<bool> full = false;
    const auto look = [&] {
        if (full) throw std::runtime_error("the disk is full");
    };
    const Check check = Check::function(look, {.interval = 20ms, .timeout = LIMIT});
    const Registration registration = client.register_endpoint("svc", HERE, check, LIMIT);
    const Resolver resolver = other.resolve("svc");
    expect(found(resolver) == 1 && !registration.failure());
    full = true;
    reach(registration, RegistrationState::Failing);
    expect(found(resolver) == 0 && registration.failure()->reason == "the disk is full");
    const ServiceStatus service = other.services().at(0);
    const RegistryEntry& entry = service.failing.at(0);
    expect(service.name == "svc" && service.healthy.empty() && entry.endpoint == HERE);
    expect(entry.failure->reason == "the disk is full" && entry.process->pid == std::uint32_t(getpid()));
    full = false;
    reach(registration, RegistrationState::Registered);
    expect(found(resolver) == 1);

    const Registration unhealthy =
        client.register_endpoint("svc", {"b:1"}, Check::function([] { return false; }, {.timeout = LIMIT}));
    expect(unhealthy.failure()->reason == "the check returned false");
    fails(ErrorKind::InvalidArgument, client.register_endpoint("", HERE, check));
}

SCENARIO(a_check_that_hangs_fails) {
    std::atomic<int> begun = 0, returned = 0;
    std::atomic<bool> hangs = true;
    const auto look = [&] {
        ++begun;
        until([&] { return !hangs; });
        ++returned;
    };
    std::jthread frees;
    {
        const Check check = Check::function(look, {.interval = 10ms, .timeout = 50ms});
        const Registration registration = client.register_endpoint("svc", HERE, check, LIMIT);
        expect(registration.state() == RegistrationState::Failing);
        until([&] { return begun > 0; });
        frees = std::jthread([&] {
            until([&] { return other.services().empty(); });
            std::this_thread::sleep_for(50ms);
            hangs = false;
        });
    }
    // The destructor has withdrawn the endpoint first, and then waited for the function.
    expect(begun == 1 && returned == 1);
}

SCENARIO(a_check_asks_a_url) {
    sockaddr_in address{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
    socklen_t size = sizeof address;
    const int server = socket(AF_INET, SOCK_STREAM, 0);
    const auto raw = reinterpret_cast<sockaddr*>(&address);
    expect(bind(server, raw, size) == 0 && getsockname(server, raw, &size) == 0);
    const std::string url = "tcp://127.0.0.1:" + std::to_string(ntohs(address.sin_port));
    const Check check = Check::url(url, {.interval = 50ms, .timeout = LIMIT});
    const Registration registration = client.async().register_endpoint("svc", HERE, check, LIMIT).future().get();
    expect(registration.failure()->reason.find("refused") != std::string::npos);
    expect(listen(server, SOMAXCONN) == 0);
    reach(registration, RegistrationState::Registered);
    registration.withdraw();
    close(server);
    fails(ErrorKind::InvalidArgument, client.register_endpoint("svc", HERE, Check::url("")));
    fails(ErrorKind::InvalidArgument, client.register_endpoint("svc", HERE, Check::url(url, {.ca = "ca.pem"})));
}

SCENARIO(a_drain_withdraws_first_and_then_waits) {
    const Registration registration = client.register_endpoint("svc", HERE, LIMIT);
    Running draining = registration.async().drain(1h).then([] {}, [](const Error&) {});
    reach(registration, RegistrationState::Withdrawn);
    until([&] { return !other.get(registration.key()); });
    expect(draining.cancel());
    client.register_endpoint("svc", HERE, {}).drain(1ms);
}

SCENARIO(an_address_stays_while_any_of_its_registrations_does) {
    const Resolver resolver = client.resolve("svc");
    const Registration first = client.register_endpoint("svc", HERE, LIMIT);
    other.register_endpoint("svc", HERE, LIMIT).withdraw();
    expect(found(resolver) == 1 && first.state() == RegistrationState::Registered);
    other.remove(prefix("svc/"));
    reach(first, RegistrationState::Removed);
}

SCENARIO(an_exact_resolver_leaves_out_the_services_below) {
    const Registration api = client.register_endpoint("api", HERE, LIMIT);
    const Registration admin = client.register_endpoint("api/admin", {"10.0.0.2:80"}, LIMIT);
    expect(found(other.resolve("api")) == 2 && other.resolve("api", {.exact = true}).endpoints() == std::vector{HERE});
}

SCENARIO(a_resolver_with_tags_has_only_their_endpoints) {
    const Endpoint primary{"a:1", R"({"tags":["primary","v2"]})"}, replica{"b:1", R"({"tags":["v2"]})"};
    const Registration first = client.register_endpoint("db", primary, LIMIT);
    const Registration second = client.register_endpoint("db", replica, LIMIT);
    expect(found(other.resolve("db", {.tags = {"v2"}})) == 2);
    expect(other.resolve("db", {.tags = {"v2", "primary"}}).endpoints() == std::vector{primary});
}

SCENARIO(a_pick_follows_reports_weights_and_zones) {
    const Endpoint a{"a:1", R"({"weight":0,"zone":"a"})"}, b{"b:1", R"({"zone":"b"})"};
    const Registration first = client.register_endpoint("svc", a, LIMIT),
                       second = client.register_endpoint("svc", b, LIMIT);
    const Resolver anywhere = other.resolve("svc"), near = other.resolve("svc", {.zone = "a", .avoid_for = 1h});
    for (int round = 0; round < 20; ++round) expect(anywhere.pick(Pick::Weighted) == b && near.pick() == a);
    near.report_failure(a.address);
    expect(near.pick() == b && near.pick() == b);
}

SCENARIO(a_service_starts_before_its_cluster) {
    Server server;
    server.kill();
    const Client early = server.client({.offline_start = true});
    const Registration registration = early.register_endpoint("svc", HERE, LIMIT);
    const Resolver resolver = early.resolve("svc");
    const Candidate candidate = early.election("e").lead("me", [](const auto&, const auto& stop) { stop.wait(); });
    expect(registration.state() == RegistrationState::Lost);
    fails(ErrorKind::Unavailable, resolver.endpoints());

    server.restart();
    until([&] { return !resolver.error() && resolver.endpoints().size() == 1 && candidate.leads(); });
}
