// Service discovery: services register their addresses, and clients find them while the service runs and is healthy.
//
// Needs a member on port 2379 or at ETCDCTL_ENDPOINTS:
// c++ -std=c++20 examples/cpp/registry.cpp $(pkg-config --cflags --libs keystead) && ./a.out
#include <keystead.hpp>

#include <atomic>
#include <iostream>

using namespace std::chrono_literals;

int main() {
    const auto client = keystead::Client::from_env({.namespace_prefix = "examples/registry/"});
    const keystead::Resolver api = client.resolve("api");
    auto known = api.endpoints();
    {
        // The addresses are registered until the end of the block, or until this process dies.
        const auto first = client.register_endpoint("api", {"10.0.0.1:80", R"({"zone":"a"})"});
        const auto second = client.register_endpoint("api", {"10.0.0.2:80"});
        while (known.size() < 2) known = api.changed(known);
        for (const auto& [address, metadata] : known) std::cout << address << ' ' << metadata << '\n';
        for (int round = 0; round < 3; ++round) std::cout << "ask " << api.pick()->address << '\n';

        // An operator revokes the lease. The client registers both addresses again with a new lease.
        auto status = first.status();
        client.revoke(client.range(keystead::prefix("api/")).kvs[0].lease);
        while (!status.registered || !status.loss) status = first.changed(status);
        const bool revoked = status.loss == keystead::Loss::Revoked;
        std::cout << "registered again after it was revoked: " << std::boolalpha << revoked << '\n';
    }
    {
        // An address with a check is registered only while that passes. `Check::url` asks a server instead.
        std::atomic<bool> ready = false;
        const auto check = keystead::Check::function([&] { return ready.load(); }, {.interval = 100ms, .timeout = 60s});
        const auto database = client.register_endpoint("db", {"10.0.0.3:5432"}, check);
        const auto entry = client.services("db").at(0).failing.at(0);
        std::cout << entry.endpoint.address << " is failing: " << entry.failure->reason << '\n';
        ready = true;
        auto state = database.state();
        while (state != keystead::RegistrationState::Registered) state = database.state_changed(state);
        std::cout << "registered since its check passed\n";
        database.drain(100ms);  // a service answers its last requests meanwhile
    }
    while (!known.empty()) known = api.changed(known);
    std::cout << "found now: " << api.pick(keystead::Pick::Random).has_value() << '\n';
}
