// A plugin that uses every kind of thread of the library. The environment variable MOMENT says when: in its
// "constructor", in a "call" of the host, or in its "destructor". An exception aborts the host.
#include <keystead.hpp>

#include <cstdlib>
#include <future>
#include <optional>
#include <string>

using namespace std::chrono_literals;

namespace {

bool is_moment(const std::string& moment) {
    return moment == std::getenv("MOMENT");
}

/// It has objects with threads, which end in its destructor.
class Service {
public:
    Service() {
        ks_set_log([](void*, ks_log_level, const char*) {}, nullptr, KS_LOG_LEVEL_DEBUG, nullptr);
        client_.put("workers", "2");
        changed_.get_future().get();
        client_.async().get("workers").future().get();

        // After some requests a thread sends the next ones itself.
        for (int each = 0; each < 150; each++) client_.get("workers");
        for (const auto& kv : client_.scan(keystead::prefix(""))) static_cast<void>(kv);
        look_up_srv_records();
    }

    Service(const Service&) = delete;
    Service& operator=(const Service&) = delete;

    ~Service() {
        lock_.put("farewell", "written by the lock holder");
        ks_set_log(nullptr, nullptr, 0, nullptr);
    }

private:
    /// The lookup fails, because the port is the test's own and has no name server. It must not stop the I/O thread.
    void look_up_srv_records() const {
        try {
            keystead::Client("srv://plugin.test",
                             {.deadline = 200ms, .dial_timeout = 200ms, .nameservers = {"127.0.0.1:" + port_}});
        } catch (const keystead::Error& error) {
            if (error.kind() == keystead::ErrorKind::InvalidArgument) throw;
        }
    }

    const std::string port_ = std::getenv("KEYSTEAD_FREE_PORT");
    const keystead::Server server_{{.arguments = {"--listen-client-urls=https://127.0.0.1:" + port_, "--auto-tls"}}};
    const keystead::Client client_{"https://localhost:" + port_,
                                   {.insecure_skip_verify = true, .deadline = 60s, .dial_timeout = 60s}};
    const keystead::Lock lock_ = client_.lock("plugin", {.ttl = 600s});
    const keystead::Registration registration_ =
        client_.register_endpoint("plugins", {"10.0.0.1:80"}, keystead::Check::function([] { return true; }));
    std::promise<void> changed_;
    const keystead::LiveConfig<int> workers_ =
        client_.config("workers", [](const std::string& text) { return std::stoi(text); },
                       {.default_value = 1, .on_change = [this](const auto&) { changed_.set_value(); }});
};

struct Plugin {
    Plugin() {
        if (is_moment("constructor")) service.emplace();
    }

    ~Plugin() {
        if (is_moment("destructor")) service.emplace();
    }

    std::optional<Service> service;
} plugin;

}  // namespace

extern "C" void work() {
    if (is_moment("call")) plugin.service.emplace();
}
