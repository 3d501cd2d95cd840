// Maintenance of a member. `Client::at` chooses the member.
#pragma once

#include <keystead/object.hpp>

#include <algorithm>
#include <array>

namespace keystead {

struct Status {
    Header header;
    std::string version;
    std::string storage_version;
    std::int64_t db_size_bytes = 0;
    std::int64_t db_size_in_use_bytes = 0;
    std::int64_t db_size_quota_bytes = 0;
    /// The leader's id; 0 if there is none.
    std::uint64_t leader = 0;
    std::uint64_t raft_index = 0;
    std::uint64_t raft_applied_index = 0;
    std::uint64_t raft_term = 0;
    bool is_learner = false;
    /// What is wrong with the member.
    std::vector<std::string> errors;
};

/// The hash of the stored keys. Members with the same keys, revision and compaction have the same one.
struct Hash {
    Header header;
    std::uint32_t hash = 0;
    /// The revision of the last compaction.
    std::int64_t compact_revision = 0;
    /// The revision up to which keys were hashed.
    std::int64_t revision = 0;
};

/// The kinds of alarms. Later versions may add some.
enum class AlarmKind {
    /// A kind that this library does not know.
    Unknown = KS_ALARM_KIND_UNKNOWN,
    /// The store has reached its quota. Only deletions and compactions are accepted.
    NoSpace = KS_ALARM_KIND_NO_SPACE,
    /// The member's data are damaged or differ from those of others.
    Corrupt = KS_ALARM_KIND_CORRUPT,
};

struct Alarm {
    std::uint64_t member_id = 0;
    AlarmKind kind = AlarmKind::Unknown;
};

/// A snapshot that was saved.
struct Snapshot {
    std::uint64_t size_bytes = 0;
    /// The SHA-256 digest at the end of the file.
    std::array<std::uint8_t, 32> digest{};
    /// The version of the server.
    std::string version;
};

namespace detail {

inline Status status(const ks_status& from) {
    return {header(from.header),
            from.version,
            from.storage_version,
            from.db_size_bytes,
            from.db_size_in_use_bytes,
            from.db_size_quota_bytes,
            from.leader,
            from.raft_index,
            from.raft_applied_index,
            from.raft_term,
            from.is_learner,
            texts(from.errors, from.len)};
}

inline Hash hash(const ks_hash_result& from) {
    return {header(from.header), from.hash, from.compact_revision, from.revision};
}

inline std::vector<Alarm> alarms(const ks_alarm_list& from) {
    return list(from.alarms, from.len, [](const ks_alarm& alarm) {
        return Alarm{alarm.member_id, static_cast<AlarmKind>(alarm.kind)};
    });
}

inline Snapshot snapshot(const ks_snapshot& from) {
    Snapshot snapshot{from.size_bytes, {}, from.version};
    std::copy(std::begin(from.digest), std::end(from.digest), snapshot.digest.begin());
    return snapshot;
}

}  // namespace detail

template <class Face>
class BasicMaintenance {
public:
    explicit BasicMaintenance(ks_client* client) : client_(client) {}

    /// Reads the status of the member that responds.
    Returns<Face, Status> status() const {
        return Face::run(ks_member_status(client_), detail::record<detail::status>);
    }

    /// Returns the unused space of the member's store to the file system.
    Returns<Face, Header> defragment() const {
        return Face::run(ks_defragment(client_), detail::record<detail::header>);
    }

    /// Computes the hash of the member's keys up to `revision`; 0 stands for the newest.
    Returns<Face, Hash> hash(std::int64_t revision = 0) const {
        return Face::run(ks_hash(client_, revision), detail::record<detail::hash>);
    }

    /// Lists the active alarms of all members.
    Returns<Face, std::vector<Alarm>> alarms() const {
        return Face::run(ks_alarms(client_), detail::record<detail::alarms>);
    }

    /// Clears an alarm. Returns the cleared ones.
    Returns<Face, std::vector<Alarm>> disarm(const Alarm& alarm) const {
        const auto call = ks_disarm(client_, alarm.member_id, static_cast<int>(alarm.kind));
        return Face::run(call, detail::record<detail::alarms>);
    }

    /// Transfers the Raft leadership to the member `target`. The leader must respond.
    Returns<Face, Header> move_leader(std::uint64_t target) const {
        return Face::run(ks_move_leader(client_, target), detail::record<detail::header>);
    }

    /// Saves a snapshot of the member to a file. After a failure there is no file.
    Returns<Face, Snapshot> save_snapshot(const std::string& file) const {
        return Face::run(ks_save_snapshot(client_, file.c_str()), detail::record<detail::snapshot>);
    }

private:
    ks_client* client_;
};

}  // namespace keystead
