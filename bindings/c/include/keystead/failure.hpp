// Reports what the application's functions throw on the library's threads, where it would end the process.
#pragma once

#include <keystead/error.hpp>

#include <exception>

namespace keystead::detail {

/// An error that does not come from the C library. `code` is gRPC's.
inline Error local_error(ErrorKind kind, int code, std::string message) {
    const auto owned = std::make_shared<std::pair<ks_error, std::string>>(ks_error{}, std::move(message));
    ks_error& raw = owned->first;
    raw.kind = static_cast<int>(kind);
    raw.retryable = kind == ErrorKind::Unavailable;
    raw.code = code;
    raw.message = owned->second.c_str();
    raw.endpoint = "";
    return Error(std::shared_ptr<const ks_error>(owned, &raw));
}

/// Describes the exception of a `catch (...)`. It rethrows the unwinding of `pthread_exit`, which must not be stopped.
inline std::string caught_message() {
    if (!std::current_exception()) throw;
    try {
        throw;
    } catch (const std::exception& error) {
        return error.what();
    } catch (...) {
        return "its type is not derived from std::exception";
    }
}

/// Runs a callback of the application, and logs its exception. `owner` names the object that it belongs to.
template <class Callback>
void logging_exception(const std::string& owner, Callback callback) {
    try {
        callback();
    } catch (...) {
        ks_log_mistake(("the callback of " + owner + " threw an exception: " + caught_message()).c_str());
    }
}

/// Runs a function at the end of a scope, also if the thread exits.
template <class Function>
class Finally {
public:
    explicit Finally(Function function) : function_(std::move(function)) {}

    Finally(const Finally&) = delete;
    Finally& operator=(const Finally&) = delete;

    ~Finally() { function_(); }

private:
    Function function_;
};

}  // namespace keystead::detail
