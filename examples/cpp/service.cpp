// A complete service. It registers its address, follows its peers and its configuration, and writes a report while it
// leads. It starts during an outage, and stops cleanly on SIGTERM.
//
//     service 10.0.0.1:80
//     keystead put config/report/workers 8
//     keystead get report
#include <keystead.hpp>

#include <csignal>
#include <iostream>

using namespace std::chrono_literals;

namespace {

void to_stderr(void* /*user*/, ks_log_level /*level*/, const char* message) {
    std::cerr << std::string(message) + '\n';
}

int parse_workers(const std::string& text) {
    std::size_t end = 0;
    const int workers = std::stoi(text, &end);
    if (text.find_first_not_of(" \t\r\n", end) != std::string::npos) throw std::invalid_argument("not a number");
    return workers;
}

void serve(const std::string& address, const sigset_t& stop_signals) {
    const auto client = keystead::Client::from_env({.offline_start = true});
    const auto workers = client.config("config/report/workers", parse_workers, {.default_value = 1});
    const auto peers = client.resolve("services/report");
    const auto registration = client.register_endpoint("services/report", {address});

    const auto report = [&](const keystead::Leadership& leadership, const keystead::StopSignal& stop) {
        std::cerr << address + " leads\n";
        do {
            leadership.put("report", "leader=" + address + " instances=" + std::to_string(peers.endpoints().size()) +
                                         " workers=" + std::to_string(*workers.current()));
        } while (!stop.wait_for(1s));
    };
    const auto candidate = client.election("elections/report").lead(address, report);

    int received = 0;
    sigwait(&stop_signals, &received);
    // The destructors resign and withdraw the address.
}

}  // namespace

int main(int count, char** arguments) try {
    if (count != 2) throw std::invalid_argument("usage: service ADDRESS");
    // Threads inherit the mask, so block the signals first: `config` and `lead` start threads too.
    sigset_t stop_signals;
    sigemptyset(&stop_signals);
    sigaddset(&stop_signals, SIGTERM);
    sigaddset(&stop_signals, SIGINT);
    pthread_sigmask(SIG_BLOCK, &stop_signals, nullptr);

    ks_set_log(to_stderr, nullptr, KS_LOG_LEVEL_INFO, nullptr);
    serve(arguments[1], stop_signals);
} catch (const std::exception& error) {
    std::cerr << error.what() << '\n';
    return 1;
}
