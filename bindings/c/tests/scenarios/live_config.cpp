// Live configurations.
#include "children.hpp"

#include <atomic>

namespace {

int parse_workers(const std::string& text) {
    return std::stoi(text);
}

void reaches(const LiveConfig<int>& config, int workers, std::optional<ErrorKind> kind) {
    until([&] {
        const auto error = config.error();
        return *config.current() == workers && (error ? std::optional(error->kind()) : std::nullopt) == kind;
    });
}

}  // namespace

SCENARIO(a_configuration_keeps_its_last_good_value) {
    std::atomic<int> parses{0};
    std::vector<int> changes;
    const auto parse = [&](const std::string& text) { return ++parses, parse_workers(text); };
    other.put("workers", "4");
    const auto config = client.config("workers", parse, {.on_change = [&](int it) { changes.push_back(it); }});
    expect(*config.current() == 4 && !config.error());

    other.put("workers", "many");
    reaches(config, 4, ErrorKind::InvalidArgument);
    other.put("workers", "many");
    other.remove("workers");
    reaches(config, 4, ErrorKind::NotFound);
    other.put("workers", "8");
    reaches(config, 8, std::nullopt);
    client.close();
    reaches(config, 8, ErrorKind::Closed);
    config.close();
    expect(parses == 3 && changes == std::vector{8});
}

SCENARIO(a_bad_first_value_fails_with_its_key_unless_there_is_a_default) {
    for (const ErrorKind kind : {ErrorKind::NotFound, ErrorKind::InvalidArgument}) {
        const Error error = failure([&] { (void)client.config("workers", parse_workers); });
        expect(error.kind() == kind && std::string(error.what()).find("workers") != std::string::npos);
        reaches(client.config("workers", parse_workers, {.default_value = 1}), 1, kind);
        other.put("workers", "many");
    }
}

SCENARIO(a_configuration_needs_a_default_to_start_during_an_outage) {
    const Client offline("http://127.0.0.1:1", {.offline_start = true});
    fails(ErrorKind::Unavailable, offline.config("workers", parse_workers));
    reaches(offline.config("workers", parse_workers, {.default_value = 1}), 1, ErrorKind::Unavailable);
}

SCENARIO(a_configuration_follows_a_fork_and_another) {
    const Server server;
    const Client here = server.client(patient());
    here.put("workers", "4");
    std::atomic<int> latest{0};
    const auto config = here.config("workers", parse_workers, {.on_change = [&](int it) { latest = it; }});
    const std::string endpoint = server.endpoint();
    const auto follows = [&](int workers) {
        Client(endpoint, patient()).put("workers", std::to_string(workers));
        reaches(config, workers, std::nullopt);
        until([&] { return latest == workers; });
    };
    Child([&] {
        follows(5);
        Child([&] { follows(6); }).join();
        follows(7);
        config.close();
        reaches(config, 7, ErrorKind::Closed);
    }).join();
    follows(8);

    here.close();
    Child([&] { reaches(config, 8, ErrorKind::Closed); }).join();
    config.close();
    Child([&] { reaches(config, 8, ErrorKind::Closed); }).join();
}

SCENARIO(a_child_has_its_parents_configuration_during_an_outage) {
    const Server server;
    const Client here = server.client(patient());
    here.put("workers", "4");
    const auto config = here.config("workers", parse_workers);
    const auto member = static_cast<pid_t>(server.pid());
    const std::string endpoint = server.endpoint();
    pause_child(member);
    Child([&] {
        expect(*config.current() == 4);
        config.close();
    }).join();
    Child([&] {
        expect(*config.current() == 4 && config.error().value().kind() == ErrorKind::Unavailable);
        expect(kill(member, SIGCONT) == 0);
        Client(endpoint, patient()).put("workers", "8");
        reaches(config, 8, std::nullopt);
    }).join();
}
