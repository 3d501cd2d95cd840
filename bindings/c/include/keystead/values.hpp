// Keys with their values, processes, and how texts and lists pass between C++ and C.
#pragma once

#include <keystead.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

namespace keystead {

/// The member and revision of a response.
struct Header {
    std::uint64_t cluster_id = 0;
    /// The member that responded.
    std::uint64_t member_id = 0;
    /// The store's revision. For a write, its own revision.
    std::int64_t revision = 0;
    std::uint64_t raft_term = 0;
};

/// A key with its value. Both are bytes, and may contain zeros.
struct KeyValue {
    std::string key;
    std::string value;
    /// The revision at which the key was created.
    std::int64_t create_revision = 0;
    /// The revision of the last write to the key.
    std::int64_t mod_revision = 0;
    /// The number of writes since the key was created.
    std::int64_t version = 0;
    /// The lease that the key is attached to; 0 for none.
    std::int64_t lease = 0;
};

/// A process that holds a lock, waits for one, runs a job or has registered an endpoint.
struct Process {
    std::string host;
    std::string program;
    /// Its id on that host.
    std::uint32_t pid = 0;
    /// When it asked for the lock, started the job or registered the endpoint, by the clock of its host.
    std::chrono::system_clock::time_point since;
};

namespace detail {

struct Free {
    void operator()(const void* what) const noexcept { ks_free(const_cast<void*>(what)); }
};

/// A result, an error or a handle of the C library.
template <class T>
using Pointer = std::unique_ptr<T, Free>;

/// The bytes are not copied.
inline ks_bytes bytes(std::string_view text) {
    // NULL would mean that no value is given.
    return {text.data() == nullptr ? "" : text.data(), text.size()};
}

inline ks_bytes optional_bytes(const std::optional<std::string>& text) {
    return text ? bytes(*text) : ks_bytes{nullptr, 0};
}

/// NULL for an empty text, which stands for one that is not given.
inline const char* optional_text(const std::string& text) { return text.empty() ? nullptr : text.c_str(); }

inline std::vector<const char*> texts(const std::vector<std::string>& from) {
    std::vector<const char*> pointers;
    for (const std::string& text : from) pointers.push_back(text.c_str());
    return pointers;
}

inline std::string text(const ks_bytes& from) { return {from.data, from.len}; }

/// Converts an array.
template <class From, class Convert>
auto list(const From* from, std::size_t len, Convert convert) {
    std::vector<std::invoke_result_t<Convert, const From&>> all;
    all.reserve(len);
    for (std::size_t index = 0; index < len; ++index) all.push_back(convert(from[index]));
    return all;
}

inline std::vector<std::string> texts(const char* const* from, std::size_t len) {
    return list(from, len, [](const char* text) { return std::string(text); });
}

/// Converts what a pointer points to, unless it is NULL.
template <class From, class Convert>
auto optional(const From* from, Convert convert) -> std::optional<std::invoke_result_t<Convert, const From&>> {
    if (from == nullptr) return std::nullopt;
    return convert(*from);
}

inline Header header(const ks_header& from) { return {from.cluster_id, from.member_id, from.revision, from.raft_term}; }

inline KeyValue key_value(const ks_kv& from) {
    return {text(from.key), text(from.value), from.create_revision, from.mod_revision, from.version, from.lease};
}

inline Process process(const ks_process& from) {
    return {from.host, from.program, from.pid, std::chrono::system_clock::from_time_t(from.since)};
}

}  // namespace detail
}  // namespace keystead
