// Calls in the coroutines of Asio, which can `co_await` only Asio's own types. Needs C++20, and Asio 1.22 or
// Boost 1.78.
//
//     const auto kv = co_await keystead::awaitable(client.async().get("greeting"));
//
// Include Asio first. This header uses Boost.Asio if the application has included that, and otherwise standalone Asio.
#pragma once

#include <keystead.hpp>

#ifdef BOOST_ASIO_VERSION
#include <boost/asio/awaitable.hpp>
#include <boost/asio/experimental/concurrent_channel.hpp>
#include <boost/asio/use_awaitable.hpp>

namespace keystead::detail {
namespace net = ::boost::asio;
using NetError = ::boost::system::error_code;
}  // namespace keystead::detail
#else
#include <asio/awaitable.hpp>
#include <asio/experimental/concurrent_channel.hpp>
#include <asio/use_awaitable.hpp>

namespace keystead::detail {
namespace net = ::asio;
using NetError = ::asio::error_code;
}  // namespace keystead::detail
#endif

namespace keystead {
namespace detail {

/// A running call, whose result a coroutine of Asio waits for. Its destructor cancels the call.
template <class T>
class AsioCall {
public:
    AsioCall(Call<T>& call, const net::any_io_executor& executor)
        : ended_(executor, 1),
          result_(promise_.get_future()),
          running_(call.then_nonblocking(
              [this](auto&&... result) {
                  promise_.set_value(std::forward<decltype(result)>(result)...);
                  ended_.try_send(NetError(), true);
              },
              [this](const Error& error) {
                  promise_.set_exception(std::make_exception_ptr(error));
                  ended_.try_send(NetError(), true);
              })) {}

    AsioCall(const AsioCall&) = delete;
    AsioCall& operator=(const AsioCall&) = delete;

    // It also waits for a callback that is still running.
    ~AsioCall() { running_.cancel(); }

    net::awaitable<bool> ended() { return ended_.async_receive(net::use_awaitable); }

    /// Cancels the call. Returns false if its result has come first.
    bool cancel() {
        running_.cancel();
        return result_.wait_for(std::chrono::seconds(0)) != std::future_status::ready;
    }

    Result<T> result() { return result_.get(); }

private:
    // The context owns the wait on this channel, so it destroys the coroutine when it is destroyed itself.
    // Asio 1.22 has no channel without a value.
    net::experimental::concurrent_channel<void(NetError, bool)> ended_;
    std::promise<T> promise_;
    std::future<T> result_;
    Running running_;
};

}  // namespace detail

/// Runs a call in a coroutine of Asio, which continues on its own executor. Cancelling the coroutine, or destroying its
/// context, cancels the call, unless its result has come. Asio's operator `||` may drop such a result.
template <class T>
detail::net::awaitable<detail::Result<T>> awaitable(Call<T> call) {
    const auto executor = co_await detail::net::this_coro::executor;
    detail::AsioCall<T> running(call, executor);
    try {
        co_await running.ended();
    } catch (const std::exception&) {
        // A result that has come may hold notices that no other call gets.
        if (running.cancel()) throw;
    }
    co_return running.result();
}

}  // namespace keystead
