// What all classes share: a blocking and an asynchronous interface, a handle of the C library, and results.
#pragma once

#include <keystead/call.hpp>

namespace keystead {

/// The interface that waits for each call and returns its result.
struct Blocking {
    template <class T>
    using Returns = detail::Result<T>;

    template <class T>
    static Returns<T> run(ks_call* call, T (*read)(void*)) {
        return Call<T>(call, read).wait();
    }
};

/// The interface that returns each `Call`.
struct Async {
    template <class T>
    using Returns = Call<T>;

    template <class T>
    static Call<T> run(ks_call* call, T (*read)(void*)) {
        return Call<T>(call, read);
    }
};

/// What a method of a class with a blocking and an asynchronous interface returns: a `T`, or a `Call<T>`.
template <class Face, class T>
using Returns = typename Face::template Returns<T>;

namespace detail {

template <class T, class Record>
T convert(T (*read)(const Record&), void* result) {
    const Pointer<const Record> owned(static_cast<const Record*>(result));
    return read(*owned);
}

/// Reads a result with a function such as `key_value`.
template <auto Read>
auto record(void* result) {
    return convert(Read, result);
}

/// Reads a result that may be NULL.
template <auto Read>
auto optional_record(void* result) -> std::optional<decltype(convert(Read, result))> {
    if (result == nullptr) return std::nullopt;
    return convert(Read, result);
}

/// Reads a number: a revision, a time, a `Loss`, or 1 for true.
template <class T>
T number(void* result) {
    const Pointer<const std::int64_t> owned(static_cast<const std::int64_t*>(result));
    return static_cast<T>(*owned);
}

inline void nothing(void*) {}

/// Makes an object of a handle.
template <class T>
T object(void* handle) {
    return T(static_cast<typename T::Handle*>(handle));
}

/// Makes an object of a handle that may be NULL.
template <class T>
std::optional<T> optional_object(void* handle) {
    if (handle == nullptr) return std::nullopt;
    return object<T>(handle);
}

/// A handle that another object frees.
template <class Raw>
class View {
public:
    using Handle = Raw;

    explicit View(Raw* handle) noexcept : handle_(handle) {}

    /// The handle for functions of keystead.h.
    Raw* handle() const noexcept { return handle_; }

protected:
    Raw* handle_;
};

/// A client's handle that stays valid after that client's destruction, for objects such as an election.
class SharedClient {
public:
    /// If `client` is not valid, neither is this, and calls report that.
    explicit SharedClient(ks_client* client) : original_(client), own_(ks_namespace(client, bytes(""), nullptr), Free()) {}

    operator ks_client*() const noexcept { return own_ ? own_.get() : original_; }

private:
    ks_client* original_;
    std::shared_ptr<ks_client> own_;
};

/// The error that a function such as `ks_resolver_check` reports.
template <class Raw>
std::optional<Error> error_of(bool (*check)(Raw*, ks_error**), Raw* handle) {
    ks_error* error = nullptr;
    if (check(handle, &error)) return std::nullopt;
    return Error(error);
}

/// The blocking interface of a class, which frees the handle. `End` is what it does first, such as `ks_unlock`.
template <template <class> class Basic, auto End = nullptr>
class Owner : public Basic<Blocking> {
public:
    using Basic<Blocking>::Basic;

    Owner(Owner&& other) noexcept : Basic<Blocking>(std::exchange(other.handle_, nullptr)) {}

    Owner& operator=(Owner&& other) noexcept {
        if (this != &other) {
            free();
            this->handle_ = std::exchange(other.handle_, nullptr);
        }
        return *this;
    }

    ~Owner() { free(); }

    /// The same object, whose methods return a `Call`. These fail once this object is gone.
    Basic<Async> async() const noexcept { return Basic<Async>(this->handle_); }

private:
    void free() noexcept {
        if (this->handle_ == nullptr) return;
        // If the server does not respond, the library continues in the background.
        if constexpr (!std::is_null_pointer_v<decltype(End)>) ks_wait(End(this->handle_), END_LIMIT_MS, nullptr);
        ks_free(this->handle_);
    }

    static constexpr std::int64_t END_LIMIT_MS = 1000;
};

}  // namespace detail
}  // namespace keystead
