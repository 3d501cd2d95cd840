// Options and results of reads, writes and deletions.
#pragma once

#include <keystead/keys.hpp>
#include <keystead/stream.hpp>

namespace keystead {

/// By which field a result is sorted.
enum class Sort {
    Key = KS_SORT_KEY,
    Version = KS_SORT_VERSION,
    CreateRevision = KS_SORT_CREATE_REVISION,
    ModRevision = KS_SORT_MOD_REVISION,
    Value = KS_SORT_VALUE,
};

struct RangeOptions {
    /// The highest number of keys in the result. By default all.
    std::int64_t limit = 0;
    /// Reads the keys as they were at this revision. By default as they are now.
    std::int64_t revision = 0;
    Sort sort_by = Sort::Key;
    bool descending = false;
    /// Any member responds with what it knows, which may be old.
    bool serializable = false;
    /// The result has no values.
    bool keys_only = false;
    /// The result has only the number of keys.
    bool count_only = false;
    /// Leaves out keys that were last written before this revision.
    std::int64_t min_mod_revision = 0;
    /// Leaves out keys that were last written after this revision.
    std::int64_t max_mod_revision = 0;
    /// Leaves out keys that were created before this revision.
    std::int64_t min_create_revision = 0;
    /// Leaves out keys that were created after this revision.
    std::int64_t max_create_revision = 0;

    ks_range_options raw() const {
        ks_range_options raw{};
        raw.size = sizeof raw;
        raw.limit = limit;
        raw.revision = revision;
        // The order of the keys is that of the store, so it need not be asked for.
        raw.sort = sort_by == Sort::Key && !descending ? KS_SORT_NONE : static_cast<std::int32_t>(sort_by);
        raw.descending = descending;
        raw.serializable = serializable;
        raw.keys_only = keys_only;
        raw.count_only = count_only;
        raw.min_mod_revision = min_mod_revision;
        raw.max_mod_revision = max_mod_revision;
        raw.min_create_revision = min_create_revision;
        raw.max_create_revision = max_create_revision;
        return raw;
    }
};

struct RangeResult {
    Header header;
    std::vector<KeyValue> kvs;
    /// The number of keys in the range, whatever the limit was.
    std::int64_t count = 0;
    /// The limit left out some keys.
    bool more = false;
};

/// A revision in a condition. It reads and assigns like a number, but knows whether it was set: 0 is a condition too.
class ExpectedRevision {
public:
    constexpr ExpectedRevision() noexcept = default;
    constexpr ExpectedRevision(std::int64_t revision) noexcept : revision_(revision), is_set_(true) {}

    constexpr operator std::int64_t() const noexcept { return revision_; }
    constexpr bool is_zero() const noexcept { return is_set_ && revision_ == 0; }

private:
    std::int64_t revision_ = 0;
    bool is_set_ = false;
};

struct PutOptions {
    /// Attaches the key to this lease, which deletes it when it ends.
    std::int64_t lease = 0;
    /// The result has the key as it was before.
    bool prev_kv = false;
    /// Keeps the key's value, and only changes its lease. The call's value must be empty.
    bool ignore_value = false;
    /// Keeps the key's lease.
    bool ignore_lease = false;
    /// Writes only if the key does not exist.
    bool if_missing = false;
    /// Writes only if the key exists.
    bool if_present = false;
    /// Writes only if the last write to the key was at this revision; 0 means that the key must not exist.
    ExpectedRevision if_mod_revision{};
    /// Writes only if the key has this value.
    std::optional<std::string> if_value = std::nullopt;

    ks_put_options raw() const {
        ks_put_options raw{};
        raw.size = sizeof raw;
        raw.lease = lease;
        raw.prev_kv = prev_kv;
        raw.ignore_value = ignore_value;
        raw.ignore_lease = ignore_lease;
        raw.if_missing = if_missing || if_mod_revision.is_zero();
        raw.if_present = if_present;
        raw.if_mod_revision = if_mod_revision;
        raw.if_value = detail::optional_bytes(if_value);
        return raw;
    }

    /// The value of a write with these options.
    ks_bytes value(std::string_view value) const {
        return ignore_value && value.empty() ? ks_bytes{nullptr, 0} : detail::bytes(value);
    }
};

struct PutResult {
    /// `header.revision` is the revision of the write.
    Header header;
    /// The key before the write, if `prev_kv` asked for it and it existed.
    std::optional<KeyValue> prev_kv;
};

struct RemoveOptions {
    /// The result has the deleted keys.
    bool prev_kv = false;
    /// Deletes only if the last write to the key was at this revision. Needs a single key.
    ExpectedRevision if_mod_revision{};
    /// Deletes only if the key has this value. Needs a single key.
    std::optional<std::string> if_value = std::nullopt;

    ks_delete_options raw() const {
        ks_delete_options raw{};
        raw.size = sizeof raw;
        raw.prev_kv = prev_kv;
        raw.if_mod_revision = if_mod_revision;
        raw.if_value = detail::optional_bytes(if_value);
        return raw;
    }
};

struct RemoveResult {
    Header header;
    /// The number of deleted keys.
    std::int64_t deleted = 0;
    /// The deleted keys, if `prev_kv` asked for them.
    std::vector<KeyValue> prev_kvs;
};

struct ScanOptions {
    /// Reads the keys as they were at this revision. By default as they are when the scan begins.
    std::int64_t revision = 0;
    /// The highest number of keys of a page. By default the client chooses it.
    std::int64_t page = 0;
    /// The keys have no values.
    bool keys_only = false;
    /// Any member responds with what it knows, which may be old.
    bool serializable = false;

    ks_scan_options raw() const {
        ks_scan_options raw{};
        raw.size = sizeof raw;
        raw.revision = revision;
        raw.page = page;
        raw.keys_only = keys_only;
        raw.serializable = serializable;
        return raw;
    }
};

namespace detail {

inline RangeResult range_result(const ks_range_result& from) {
    return {header(from.header), list(from.kvs, from.len, key_value), from.count, from.more};
}

inline PutResult put_result(const ks_put_result& from) {
    return {header(from.header), optional(from.prev_kv, key_value)};
}

inline RemoveResult remove_result(const ks_delete_result& from) {
    return {header(from.header), from.deleted, list(from.prev_kvs, from.len, key_value)};
}

inline std::vector<KeyValue> page(const ks_kvs& from) { return list(from.kvs, from.len, key_value); }

}  // namespace detail

template <class Face>
class BasicScan : public detail::View<ks_scanner> {
public:
    using View::View;

    /// Reads the next page. Nothing after the last one.
    Returns<Face, std::optional<std::vector<KeyValue>>> next_batch() const {
        return Face::run(ks_scan_next(handle_), detail::optional_record<detail::page>);
    }
};

/// The keys of a scan, in order and all at one revision: an input range of `KeyValue`, which reads one page after the
/// other.
class Scan : public detail::Stream<BasicScan, KeyValue> {
public:
    using Stream::Stream;
};

}  // namespace keystead
