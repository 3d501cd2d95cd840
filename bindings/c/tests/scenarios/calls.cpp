// The asynchronous face: one call in every way that C++ has.
#include "scenarios.hpp"

#include <atomic>

SCENARIO(a_call_can_be_waited_for_in_every_way) {
    const auto async = client.async();
    expect(async.put("k", "1").wait().header.revision > 0);
    expect(async.get("k").wait(LIMIT)->value == "1");
    expect(async.get("k").future().get()->value == "1");
    std::promise<std::string> told;
    async.get("k").then([&](std::optional<KeyValue> kv) { told.set_value(kv->value); },
                        [&](const Error& error) { told.set_exception(std::make_exception_ptr(error)); });
    expect(told.get_future().get() == "1");
    std::future<std::optional<KeyValue>> failing = async.get("").future();
    expect(failure([&] { failing.get(); }).kind() == ErrorKind::InvalidArgument);
    const Client connected = Client::connect(client.endpoints()[0]).future().get();
    expect(!connected.get("nothing"));

    // A call runs once.
    auto call = async.get("k");
    call.wait();
    fails(ErrorKind::InvalidArgument, call.wait());
}

SCENARIO(a_callback_runs_once_unless_it_was_cancelled) {
    std::atomic<int> ran = 0, cancelled = 0;
    const auto count = [&](auto&&) { ++ran; };
    constexpr int ROUNDS = 500;
    for (int round = 0; round < ROUNDS; ++round) {
        Running running = client.async().get("k").then(count, count);
        if (round % 3 == 0) std::this_thread::sleep_for(std::chrono::microseconds(round));
        if (round % 3 != 1 && running.cancel()) ++cancelled;
    }
    until([&] { return ran + cancelled == ROUNDS; });
    std::this_thread::sleep_for(5ms);
    expect(ran + cancelled == ROUNDS);
}

SCENARIO(a_blocked_callback_delays_no_future_and_no_leader) {
    std::packaged_task<void()> blocking([&] {
        expect(client.async().get("k").future().wait_for(LIMIT) == std::future_status::ready);
        std::atomic<bool> stopped = false;
        const Candidate candidate = client.election("e").lead("a", [&](const Leadership& leadership, const auto& stop) {
            other.remove(leadership.key());
            stop.wait();
            stopped = true;
        });
        until([&] { return stopped.load(); });
    });
    std::future<void> ended = blocking.get_future();
    Running running = client.async().get("k").then([&](auto&&) { blocking(); }, [](auto&&) { std::abort(); });
    ended.wait();
    running.cancel();
    ended.get();
}

SCENARIO(a_blocked_callback_delays_no_nonblocking_loss_notice) {
    const Session session = client.session(60s);
    std::atomic<bool> serial = false, nonblocking = false;
    session.on_lost([&](Loss) { serial = true; });
    session.on_lost_nonblocking([&](Loss) { nonblocking = true; });
    std::packaged_task<void()> blocking([&] {
        session.close();
        until([&] { return nonblocking.load(); });
        expect(!serial);
    });
    std::future<void> ended = blocking.get_future();
    client.async().get("k").then([&](auto&&) { blocking(); }, [](auto&&) { std::abort(); });
    ended.wait();
    until([&] { return serial.load(); });
    ended.get();
}

SCENARIO(the_lock_of_a_dropped_future_is_released) {
    const Lock held = other.lock("x");
    static_cast<void>(client.async().lock("x").future());
    until([&] { return client.range(prefix("x/")).count == 2; });
    held.unlock();
    until([&] { return client.range(prefix("x/")).count == 0; });
}

#ifdef KEYSTEAD_COROUTINES

namespace {

/// A coroutine that begins at once.
struct Task {
    struct promise_type {
        std::promise<void> ended;
        Task get_return_object() {
            return {std::coroutine_handle<promise_type>::from_promise(*this), ended.get_future()};
        }
        std::suspend_never initial_suspend() noexcept { return {}; }
        std::suspend_never final_suspend() noexcept { return {}; }
        void return_void() { ended.set_value(); }
        void unhandled_exception() { ended.set_exception(std::current_exception()); }
    };

    std::coroutine_handle<promise_type> coroutine;
    std::future<void> ended;
};

Task write_with_lock(const Client& client) {
    const Lock lock = co_await client.async().lock("x");
    co_await lock.async().put("data", "written by a coroutine");
    bool refused = false;
    try {
        co_await client.async().get("");
    } catch (const Error& error) {
        refused = error.kind() == ErrorKind::InvalidArgument;
    }
    expect(refused);
    co_await lock.async().unlock();
}

Task wait_for_lock(const Client& client) {
    const Lock lock = co_await client.async().lock("x");
    std::abort();
}

}  // namespace

SCENARIO(a_coroutine_waits_for_calls) {
    Task task = write_with_lock(client);
    task.ended.get();
    expect(client.get("data")->value == "written by a coroutine");

    const Lock lock = other.lock("x");
    Task waiting = wait_for_lock(client);
    until([&] { return client.range(prefix("x/")).count == 2; });
    waiting.coroutine.destroy();
    until([&] { return client.range(prefix("x/")).count == 1; });
}

#endif
