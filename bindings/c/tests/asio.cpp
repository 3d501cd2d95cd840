// Calls in the coroutines of Asio. With -DWITH_BOOST it uses Boost.Asio.

// Some releases of Asio forget this header.
#include <utility>

#ifdef WITH_BOOST
#include <boost/asio.hpp>
#include <boost/asio/experimental/awaitable_operators.hpp>
namespace asio = boost::asio;
#else
#include <asio.hpp>
#include <asio/experimental/awaitable_operators.hpp>
#endif

#include <cstdlib>
#include <iostream>
#include <keystead/asio.hpp>
#include <thread>

using namespace std::chrono_literals;
using namespace asio::experimental::awaitable_operators;
using keystead::awaitable;
using keystead::Client;

namespace {

void expect(bool holds, const char* what) {
    if (holds) return;
    std::cerr << "expected that " << what << '\n';
    std::abort();
}

void run(asio::awaitable<void> coroutine) {
    asio::io_context io;
    auto ended = asio::co_spawn(io, std::move(coroutine), asio::use_future);
    io.run();
    ended.get();
}

void wait_for_waiters(const Client& client, std::size_t count) {
    const auto deadline = std::chrono::steady_clock::now() + 60s;
    while (client.locks().at(0).waiters.size() != count) {
        expect(std::chrono::steady_clock::now() < deadline, "the lock's queue changes");
        std::this_thread::sleep_for(10ms);
    }
}

asio::awaitable<void> results_and_errors_arrive_on_the_loop(const Client& client) {
    const auto loop = std::this_thread::get_id();
    const keystead::Lock lock = co_await awaitable(client.async().lock("x"));
    co_await awaitable(lock.async().put("k", "v"));
    const auto kv = co_await awaitable(client.async().get("k"));
    expect(kv && kv->value == "v", "the value is read");
    co_await awaitable(lock.async().unlock());
    try {
        co_await awaitable(lock.async().put("k", "late"));
        expect(false, "the write fails");
    } catch (const keystead::Error& error) {
        expect(error.kind() == keystead::ErrorKind::LockLost, "the error has its kind");
    }
    expect(std::this_thread::get_id() == loop, "the coroutine stays on its thread");
}

asio::awaitable<void> take_lock(const Client& client) {
    const keystead::Lock lock = co_await awaitable(client.async().lock("x"));
    expect(false, "the lock is not free");
}

asio::awaitable<void> see_waiter(const Client& client) {
    co_await asio::post(co_await asio::this_coro::executor, asio::use_awaitable);
    wait_for_waiters(client, 1);
}

asio::awaitable<void> a_cancelled_coroutine_leaves_the_queue(const Client& client) {
    co_await (take_lock(client) || see_waiter(client));
    wait_for_waiters(client, 0);
}

void a_destroyed_context_leaves_the_queue(const Client& client) {
    {
        asio::io_context io;
        asio::co_spawn(io, take_lock(client), asio::detached);
        io.poll();
        wait_for_waiters(client, 1);
    }
    wait_for_waiters(client, 0);
}

}  // namespace

int main() {
    const keystead::Server server;
    const Client client(server.endpoint()), holder(server.endpoint());
    run(results_and_errors_arrive_on_the_loop(client));
    const keystead::Lock held = holder.lock("x");
    run(a_cancelled_coroutine_leaves_the_queue(client));
    a_destroyed_context_leaves_the_queue(client);
}
