// One run of a function in a software transaction.
#pragma once

#include <keystead/keys.hpp>
#include <keystead/object.hpp>

namespace keystead {

/// What a run is protected from.
enum class Isolation {
    /// All reads are at one revision, and nothing that the run reads or writes may have changed since.
    SerializableSnapshot = KS_ISOLATION_SERIALIZABLE_SNAPSHOT,
    /// All reads are at one revision, and nothing that the run reads may have changed since.
    Serializable = KS_ISOLATION_SERIALIZABLE,
    /// Reads may be at different revisions, and nothing that the run reads may have changed since.
    RepeatableReads = KS_ISOLATION_REPEATABLE_READS,
    /// The commit compares nothing.
    ReadCommitted = KS_ISOLATION_READ_COMMITTED,
};

namespace detail {

inline std::vector<std::pair<std::string, std::string>> pairs(const ks_pairs& from) {
    return list(from.pairs, from.len, [](const ks_pair& pair) { return std::pair(text(pair.key), text(pair.value)); });
}

}  // namespace detail

/// The reads and writes of a function that runs with `Client::stm`. Reads see earlier writes of the same run.
class Stm {
public:
    using Handle = ks_stm_run;

    explicit Stm(ks_stm_run* run) : run_(run) {}

    /// Reads the value of a key.
    std::optional<std::string> get(std::string_view key) const {
        return Blocking::run(ks_stm_get(run_.get(), detail::bytes(key)), detail::optional_record<detail::text>);
    }

    /// Reads keys with their values.
    std::vector<std::pair<std::string, std::string>> range(const Keys& keys) const {
        return Blocking::run(ks_stm_range(run_.get(), keys.raw()), detail::record<detail::pairs>);
    }

    /// Writes a key with the commit.
    void put(std::string_view key, std::string_view value, std::int64_t lease = 0) const {
        detail::checked(ks_stm_put, run_.get(), detail::bytes(key), detail::bytes(value), lease);
    }

    /// Deletes a key with the commit.
    void remove(std::string_view key) const { detail::checked(ks_stm_delete, run_.get(), detail::bytes(key)); }

private:
    friend class Client;

    bool is_outdated() const { return ks_stm_is_outdated(run_.get()); }

    bool commit() const { return Blocking::run(ks_stm_commit(run_.get()), detail::number<bool>); }

    detail::Pointer<ks_stm_run> run_;
};

}  // namespace keystead
