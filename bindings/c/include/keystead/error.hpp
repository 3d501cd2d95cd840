// Why calls fail.
#pragma once

#include <keystead/values.hpp>

#include <stdexcept>

namespace keystead {

/// What went wrong, so that an application knows what to do next. `ks_error_kind` in keystead.h explains each kind.
/// Later versions may add some.
enum class ErrorKind {
    Unavailable = KS_ERROR_KIND_UNAVAILABLE,
    DeadlineExceeded = KS_ERROR_KIND_DEADLINE_EXCEEDED,
    Cancelled = KS_ERROR_KIND_CANCELLED,
    Compacted = KS_ERROR_KIND_COMPACTED,
    FutureRevision = KS_ERROR_KIND_FUTURE_REVISION,
    LeaseNotFound = KS_ERROR_KIND_LEASE_NOT_FOUND,
    LockLost = KS_ERROR_KIND_LOCK_LOST,
    NotLeader = KS_ERROR_KIND_NOT_LEADER,
    Unauthenticated = KS_ERROR_KIND_UNAUTHENTICATED,
    PermissionDenied = KS_ERROR_KIND_PERMISSION_DENIED,
    NoSpace = KS_ERROR_KIND_NO_SPACE,
    TooManyRequests = KS_ERROR_KIND_TOO_MANY_REQUESTS,
    TooLarge = KS_ERROR_KIND_TOO_LARGE,
    InvalidArgument = KS_ERROR_KIND_INVALID_ARGUMENT,
    NotFound = KS_ERROR_KIND_NOT_FOUND,
    FailedPrecondition = KS_ERROR_KIND_FAILED_PRECONDITION,
    CompareFailed = KS_ERROR_KIND_COMPARE_FAILED,
    Unimplemented = KS_ERROR_KIND_UNIMPLEMENTED,
    Corrupt = KS_ERROR_KIND_CORRUPT,
    File = KS_ERROR_KIND_FILE,
    Closed = KS_ERROR_KIND_CLOSED,
    Internal = KS_ERROR_KIND_INTERNAL,
    LockTimeout = KS_ERROR_KIND_LOCK_TIMEOUT,
    Forked = KS_ERROR_KIND_FORKED,
    Interrupted = KS_ERROR_KIND_INTERRUPTED,
};

/// Whether a failed call changed data.
enum class Outcome {
    /// It changed nothing and never will.
    NotApplied = KS_OUTCOME_NOT_APPLIED,
    /// It was applied, although it failed.
    Applied = KS_OUTCOME_APPLIED,
    /// It may have been applied, or may still be.
    Unknown = KS_OUTCOME_UNKNOWN,
};

/// The exception of every failed call. `what()` says what happened, with the endpoint and the outcome.
class Error : public std::runtime_error {
public:
    /// Takes an error of the C library.
    explicit Error(ks_error* error) : Error(std::shared_ptr<const ks_error>(error, detail::Free())) {}

    explicit Error(std::shared_ptr<const ks_error> error)
        : std::runtime_error(error->message), error_(std::move(error)) {}

    ErrorKind kind() const noexcept { return static_cast<ErrorKind>(error_->kind); }
    Outcome outcome() const noexcept { return static_cast<Outcome>(error_->outcome); }

    /// The same call may be sent again: it could succeed, and it cannot be applied twice.
    bool retryable() const noexcept { return error_->retryable; }

    /// The gRPC status code.
    int code() const noexcept { return error_->code; }

    /// The endpoint that responded. Empty if none was reached.
    std::string endpoint() const { return error_->endpoint; }

    /// Only for `ErrorKind::CompareFailed`: the key as it is now, if it exists.
    std::optional<KeyValue> current() const { return detail::optional(error_->current, detail::key_value); }

private:
    // Shared, because copying an exception must not fail.
    std::shared_ptr<const ks_error> error_;
};

namespace detail {

/// Calls a function of the C library whose last argument receives an error, and throws that.
template <class Function, class... Arguments>
auto checked(Function function, Arguments... arguments) {
    ks_error* error = nullptr;
    auto result = function(arguments..., &error);
    if (error != nullptr) throw Error(error);
    return result;
}

}  // namespace detail
}  // namespace keystead
