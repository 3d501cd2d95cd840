// What keystead.hpp promises about threads and the exit of the process. `guest` runs all tests, `guest threads` those
// for ThreadSanitizer. It cannot see the library's own locks, so those tests use no callbacks.
#include <keystead.hpp>

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <thread>

#include <sys/wait.h>
#include <unistd.h>

#define expect(...) ((__VA_ARGS__) ? void() : fail(__LINE__, #__VA_ARGS__))

using namespace keystead;
using namespace std::chrono_literals;

namespace {

[[noreturn]] void fail(int line, const char* what) {
    std::fprintf(stderr, "guest.cpp:%d: %s\n", line, what);
    _exit(1);
}

Client connect(const std::string& endpoint) { return Client(endpoint, {.deadline = 60s, .dial_timeout = 60s}); }

template <class Work>
bool fails_to_compare(Work work) {
    try {
        work();
    } catch (const Error& error) {
        return error.kind() == ErrorKind::CompareFailed;
    }
    return false;
}

void revision_zero_is_a_condition(const Client& client) {
    client.put("owner", "first", {.if_mod_revision = 0});
    expect(fails_to_compare([&] { client.put("owner", "second", {.if_mod_revision = 0}); }));
    expect(fails_to_compare([&] { client.remove("owner", {.if_mod_revision = 0}); }));
    expect(client.remove("owner").deleted == 1);
}

/// Cancels `stream` while another thread reads `range`.
template <class Stream, class Range>
void cancel_while_read(Stream& stream, Range&& range) {
    std::atomic<bool> reads = false;
    std::thread reader([&] {
        for ([[maybe_unused]] const auto& element : range) reads.store(true, std::memory_order_relaxed);
    });
    while (!reads.load(std::memory_order_relaxed)) std::this_thread::yield();
    stream.cancel();
    reader.join();
}

void another_thread_may_cancel_a_stream(const Client& client) {
    Txn fill;
    for (int each = 0; each < 100; ++each) fill.then.push_back(Op::put("w/" + std::to_string(each), "value"));
    client.txn(fill);
    const Cache cache = client.cache(prefix("w/"));
    for (int round = 0; round < 20; ++round) {
        Watch watch = client.watch(prefix("w/"), {.state_first = true});
        cancel_while_read(watch, watch.events());
        CacheSubscription subscription = cache.subscribe();
        cancel_while_read(subscription, subscription);
        int calls = 0;
        const auto listener = client.watch(prefix("w/"), {.state_first = true}).on_event([&](auto&) { ++calls; });
        client.get("k");
        listener.cancel();
        const int before = calls;
        client.get("k");
        expect(calls == before);
    }
    Watch watch = client.watch(prefix("w/"), {.state_first = true});
    expect(watch.events().next().has_value());
    watch.cancel();
    expect(!watch.events().next());
}

template <class Work>
void on_four_threads(Work work) {
    std::vector<std::jthread> threads;
    for (int each = 0; each < 4; ++each) threads.emplace_back(work);
}

void threads_may_share_every_object(const Client& client) {
    const Session session = client.session(60s);
    const Lock lock = client.lock("shared", {.session = &session});
    const Registration registration = client.register_endpoint("service", {"10.0.0.1:80"}, 60s);
    const Resolver resolver = client.resolve("service");
    const Cache cache = client.cache(prefix("s/"));
    Watch watch = client.watch(prefix("s/"));
    on_four_threads([&] {
        for (int round = 0; round < 5; ++round) {
            session.put("s/session", "");
            cache.reach(lock.put("s/lock", "").header.revision);
            expect(cache.get("s/lock") && client.get("s/session") && resolver.pick() && lock.held());
            expect(registration.status().registered);
            watch.lag();
        }
    });
    on_four_threads([&] {
        watch.cancel();
        cache.close();
        resolver.close();
        lock.unlock();
    });
}

void one_of_several_threads_cancels_a_call(const Client& client) {
    Running running = client.async().queue("empty").dequeue().then([](auto&&) {}, [](auto&&) {});
    std::atomic<int> cancelled = 0;
    on_four_threads([&] { cancelled += running.cancel(); });
    expect(cancelled == 1);
}

void a_callback_that_waits_for_the_lock_of_a_later_one_fails(const Client& client) {
    static std::atomic<bool> warned = false;
    const auto log = [](void*, ks_log_level, const char* message) {
        if (std::string_view(message).find("callback thread") != std::string_view::npos) warned = true;
    };
    ks_set_log(log, nullptr, KS_LOG_LEVEL_WARNING, nullptr);
    const auto unexpected = [](const Error& error) { fail(__LINE__, error.what()); };
    std::promise<ErrorKind> refused;
    const auto block = [&](auto&&) {
        // This gets the lock, which its callback would release.
        client.async().lock("stalled").then([](Lock) {}, unexpected);
        while (client.locks("stalled").empty()) std::this_thread::sleep_for(1ms);
        try {
            const Lock lock = client.lock("stalled");
        } catch (const Error& error) {
            refused.set_value(error.kind());
        }
    };
    Running running = client.async().get("k").then(block, unexpected);
    expect(refused.get_future().get() == ErrorKind::FailedPrecondition);
    running.cancel();
    const Lock lock = client.lock("stalled");
    while (!warned) std::this_thread::sleep_for(1ms);
    ks_set_log(nullptr, nullptr, 0, nullptr);
}

void a_lock_that_is_taken_away_is_handed_over_by_its_destructor(const Client& client) {
    const std::string release = "$KEYSTEAD_BIN --endpoints " + client.endpoints()[0] + " lock --release taken --grace 10m";
    std::future<int> command;
    {
        const Lock lock = client.lock("taken");
        command = std::async(std::launch::async, [&] { return std::system(release.c_str()); });
        expect(lock.async().lost().wait(60s) == Loss::Revoked && client.get(lock.key()));
    }
    expect(command.wait_for(60s) == std::future_status::ready && command.get() == 0);
}

/// Says goodbye in its destructor.
struct Node {
    explicit Node(const std::string& endpoint) : client(connect(endpoint)), lock(client.lock("node")) {
        // After some requests a thread sends the next ones itself.
        for (int each = 0; each < 150; ++each) client.get("k");
    }

    ~Node() {
        client.put("node-state", "stopping");
        lock.put("node-state", "stopped");
        expect(client.async().get("node-state").future().get()->value == "stopped");
    }

    Client client;
    Lock lock;
};

std::unique_ptr<Node> global;

/// Gives a thread that the exit wakes the time to abort the process. It runs after the library's destructor only in a
/// program that is linked with the static library.
__attribute__((section(".fini_array.00098"), used)) void (*linger)() = [] { usleep(100000); };

/// Fails if a callback that was started before the exit runs after the program's globals were destroyed.
struct UsedByCallback {
    ~UsedByCallback() {
        if (!client) return;
        // The item that no callback takes returns to the queue, so polling could miss its removal.
        Watch removals = client->watch(prefix("late/"), {.no_put = true});
        client->queue("late").enqueue("item");
        removals.events().next();
        // Callbacks run in order, so the earlier one has had its turn afterwards.
        std::atomic<bool> ran = false;
        const auto note = [&](auto&&) { ran = true; };
        client->async().get("k").then(note, note);
        while (!ran) std::this_thread::yield();
    }

    std::optional<Client> client;
} used_by_callback;

/// Causes an event while the program's globals are destroyed.
struct UsedByListener {
    ~UsedByListener() {
        if (!client) return;
        std::atomic<bool> ran = false;
        const WatchListener later = client->watch("exiting").on_event([&](auto&) { ran = true; });
        client->put("exiting", "");
        while (!ran) std::this_thread::yield();
    }

    std::optional<Client> client;
    WatchListener listener;
} used_by_listener;

void exit_as(const std::string& how, const std::string& endpoint) {
    if (how == "global") global = std::make_unique<Node>(endpoint);
    if (how == "static") static const Node node(endpoint);
    if (how == "thread_local") {
        std::thread([&] {
            thread_local std::unique_ptr<Node> node;
            node = std::make_unique<Node>(endpoint);
        }).join();
    }
    if (how == "callback") {
        const auto too_late = [](auto&&) { fail(__LINE__, "a callback ran during the exit"); };
        const Client& client = used_by_callback.client.emplace(connect(endpoint));
        // LeakSanitizer must find the callback that never runs.
        [[maybe_unused]] static const Running running = client.async().queue("late").dequeue().then(too_late, too_late);
    }
    if (how == "listener") {
        const auto too_late = [](auto&&) { fail(__LINE__, "a listener ran during the exit"); };
        const Client& client = used_by_listener.client.emplace(connect(endpoint));
        used_by_listener.listener = client.watch("exiting").on_event(too_late);
    }
    if (how == "detached") {
        std::thread([watch = connect(endpoint).watch(prefix("nothing/"))]() mutable {
            for (const Event& event : watch.events()) std::puts(event.kv.key.c_str());
        }).detach();
    }
}

void the_process_exits_cleanly(const char* program, const std::string& endpoint) {
    for (const char* how : {"global", "static", "thread_local", "callback", "listener", "detached"}) {
        const pid_t child = fork();
        if (child == 0) _exit(execl(program, program, how, endpoint.c_str(), nullptr));
        int status = 0;
        if (waitpid(child, &status, 0) != child || status != 0) fail(__LINE__, how);
    }
}

}  // namespace

int main(int count, char** arguments) {
    if (count == 3) {
        exit_as(arguments[1], arguments[2]);
        return 0;
    }
    const Server server;
    const Client client = connect(server.endpoint());
    another_thread_may_cancel_a_stream(client);
    threads_may_share_every_object(client);
    one_of_several_threads_cancels_a_call(client);
    if (count == 2) return 0;
    revision_zero_is_a_condition(client);
    a_callback_that_waits_for_the_lock_of_a_later_one_fails(client);
    a_lock_that_is_taken_away_is_handed_over_by_its_destructor(client);
    the_process_exits_cleanly(arguments[0], server.endpoint());
}
