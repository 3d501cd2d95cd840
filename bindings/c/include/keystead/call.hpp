// Calls: requests that were prepared, and the ways to run them.
#pragma once

#include <keystead/error.hpp>

#include <chrono>
#include <future>
#include <utility>

#if defined(__cpp_impl_coroutine) && __has_include(<coroutine>)
#include <coroutine>
#define KEYSTEAD_COROUTINES
#endif

namespace keystead {

class JobRun;
class Lock;

/// A `std::optional` of something that its destructor releases. The compiler warns if it is not kept in a variable:
///
///     if (client.try_lock("report")) ...                      warns: the body would run without the lock
///     if (const auto lock = client.try_lock("report")) ...    holds the lock in the body
///     client.try_lock("report").has_value()                   only asks whether the lock was free
template <class T>
class [[nodiscard]] Attempt : public std::optional<T> {
public:
    using std::optional<T>::optional;

    Attempt(std::optional<T>&& result) noexcept : std::optional<T>(std::move(result)) {}

    explicit operator bool() const& noexcept { return this->has_value(); }

    [[deprecated("it is released at the end of the condition; keep it in a variable")]]
    explicit operator bool() const&& noexcept {
        return this->has_value();
    }

    bool operator!() const noexcept { return !this->has_value(); }
};

namespace detail {

template <class T>
struct Awaited {
    using Type = T;
};

template <>
struct Awaited<std::optional<Lock>> {
    using Type = Attempt<Lock>;
};

template <>
struct Awaited<std::optional<JobRun>> {
    using Type = Attempt<JobRun>;
};

/// What waiting for a `Call<T>` returns.
template <class T>
using Result = typename Awaited<T>::Type;

/// Receives the result of a call that was started.
struct Receiver {
    virtual ~Receiver() = default;
    virtual void receive(void* result, ks_error* error) noexcept = 0;
};

template <class T, class OnResult, class OnError>
class Callbacks final : public Receiver {
public:
    Callbacks(T (*read)(void*), OnResult on_result, OnError on_error)
        : read_(read), on_result_(std::move(on_result)), on_error_(std::move(on_error)) {}

    void receive(void* result, ks_error* error) noexcept override {
        if (error != nullptr) {
            on_error_(Error(error));
        } else if constexpr (std::is_void_v<T>) {
            on_result_();
        } else {
            on_result_(read_(result));
        }
    }

private:
    T (*read_)(void*);
    OnResult on_result_;
    OnError on_error_;
};

inline void receive(void* receiver, void* result, ks_error* error) {
    const std::unique_ptr<Receiver> owned(static_cast<Receiver*>(receiver));
    owned->receive(result, error);
}

#ifdef KEYSTEAD_COROUTINES
template <class T>
class Awaiter {
public:
    Awaiter(ks_call* call, T (*read)(void*)) : call_(call), read_(read) {}
    Awaiter(const Awaiter&) = delete;
    Awaiter& operator=(const Awaiter&) = delete;

    ~Awaiter() {
        if (call_ != nullptr) ks_cancel(call_);
    }

    bool await_ready() const noexcept { return false; }

    bool await_suspend(std::coroutine_handle<> coroutine) {
        coroutine_ = coroutine;
        ks_error* refused = nullptr;
        // After a success the coroutine may have continued already, and this object may be gone.
        if (ks_start(call_, resume, this, &refused)) return true;
        call_ = nullptr;
        error_ = refused;
        return false;
    }

    Result<T> await_resume() {
        if (error_ != nullptr) throw Error(error_);
        return read_(result_);
    }

private:
    static void resume(void* awaiter, void* result, ks_error* error) {
        auto* self = static_cast<Awaiter*>(awaiter);
        self->call_ = nullptr;
        self->result_ = result;
        self->error_ = error;
        self->coroutine_.resume();
    }

    /// NULL after the call.
    ks_call* call_;
    T (*read_)(void*);
    void* result_ = nullptr;
    ks_error* error_ = nullptr;
    std::coroutine_handle<> coroutine_;
};
#endif

}  // namespace detail

/// A call that was started with callbacks. Destroying this does not cancel it.
class Running {
public:
    Running(ks_call* call, detail::Receiver* receiver) : call_(call), receiver_(receiver) {}

    /// Returns true if no callback will run. Otherwise one has run; if it is running on another thread, waits until it
    /// has returned. A write may have been applied already, or may still be applied.
    bool cancel() {
        // Only the first cancellation of a handle succeeds, on whichever thread.
        const bool cancelled = ks_cancel(call_);
        if (cancelled) delete receiver_;
        return cancelled;
    }

private:
    ks_call* call_;
    // The library has it, unless the call was cancelled.
    detail::Receiver* receiver_;
};

/// A request that was prepared but not sent. Run it once, on one thread, in one of these ways:
///
///     call.wait(5s);                      blocks
///     call.future();                      a std::future
///     call.then(on_result, on_error);     callbacks
///     co_await call;                      in a coroutine, with C++20; for Asio, see keystead/asio.hpp
///
/// Callbacks and coroutines run one after the other on a thread of the library. What blocks there delays the others,
/// so use `co_await` for every call after the first. `ks_start` says what happens after ten seconds. Futures do not
/// depend on that thread, so a callback may wait for one.
template <class T>
class [[nodiscard]] Call {
public:
    /// `read` converts the result of a call of the C library and frees it.
    Call(ks_call* call, T (*read)(void*)) : call_(call), read_(read) {}

    /// Waits for the result. The client's deadline ends the wait, but not that for a lock, a change or a loss.
    detail::Result<T> wait() { return wait_ms(-1); }

    /// Waits for the result, for this long at most. After that a write may have been applied; the error says so.
    detail::Result<T> wait(std::chrono::milliseconds limit) { return wait_ms(limit.count() < 0 ? 0 : limit.count()); }

    std::future<T> future() {
        const auto promise = std::make_shared<std::promise<T>>();
        auto future = promise->get_future();
        then_nonblocking([promise](auto&&... result) { promise->set_value(std::forward<decltype(result)>(result)...); },
                         [promise](const Error& error) { promise->set_exception(std::make_exception_ptr(error)); });
        return future;
    }

    /// Calls one of the functions, once: `on_result` with the result, or `on_error` with an `Error`. They must not
    /// throw.
    template <class OnResult, class OnError>
    Running then(OnResult on_result, OnError on_error) {
        return start(ks_start, std::move(on_result), std::move(on_error));
    }

    /// Like `then`, for functions that only pass the result on, for example by setting an atomic flag. They run on a
    /// second thread, concurrently with those of `then`, so use this to learn of a loss in time. They must not block or
    /// wait for a call: futures and stop signals need the same thread.
    template <class OnResult, class OnError>
    Running then_nonblocking(OnResult on_result, OnError on_error) {
        return start(ks_start_nonblocking, std::move(on_result), std::move(on_error));
    }

#ifdef KEYSTEAD_COROUTINES
    /// Waits for the result in a coroutine. Destroying the coroutine cancels the call.
    detail::Awaiter<T> operator co_await() { return {call_.release(), read_}; }
#endif

private:
    template <class OnResult, class OnError>
    Running start(decltype(&ks_start) start_call, OnResult on_result, OnError on_error) {
        using Callbacks = detail::Callbacks<T, OnResult, OnError>;
        auto receiver = std::make_unique<Callbacks>(read_, std::move(on_result), std::move(on_error));
        ks_call* call = call_.release();
        ks_error* refused = nullptr;
        if (!start_call(call, detail::receive, receiver.get(), &refused)) throw Error(refused);
        // The library has the receiver now, and may have deleted it already.
        return {call, receiver.release()};
    }

    T wait_ms(std::int64_t limit) { return read_(detail::checked(ks_wait, call_.release(), limit)); }

    detail::Pointer<ks_call> call_;
    T (*read_)(void*);
};

}  // namespace keystead
