// Live configurations.
#include "scenarios.hpp"

#include <sys/wait.h>
#include <unistd.h>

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

SCENARIO(a_child_gets_no_frozen_value_from_its_parents_configuration) {
    other.put("workers", "4");
    const auto config = client.config("workers", parse_workers);
    const pid_t child = fork();
    if (child == 0) _exit(failure([&] { config.current(); }).kind() != ErrorKind::Forked);
    int status = 0;
    expect(waitpid(child, &status, 0) == child && status == 0);
}
