// Caches: copies of key ranges in memory that follow every change.
#pragma once

#include <keystead/watch.hpp>

namespace keystead {

/// Keys of a cache, all at one revision.
struct CacheView {
    std::int64_t revision = 0;
    /// In the order of their keys.
    std::vector<KeyValue> kvs;

    /// Reads one of these keys. Unlike calls of `Cache::get`, all calls see the same revision.
    std::optional<KeyValue> get(std::string_view key) const {
        const auto is_before = [key](const KeyValue& kv) { return kv.key < key; };
        const auto found = std::partition_point(kvs.begin(), kvs.end(), is_before);
        if (found == kvs.end() || found->key != key) return std::nullopt;
        return *found;
    }
};

/// The kinds of notices of a cache. Later versions may add some: skip those that you do not know.
enum class CacheNoticeKind {
    /// `kvs` has all keys of the cache. Forget what you knew.
    State = KS_CACHE_NOTICE_KIND_STATE,
    /// `events` has the changes of one revision.
    Changes = KS_CACHE_NOTICE_KIND_CHANGES,
};

/// What a cache reports.
struct CacheNotice {
    CacheNoticeKind kind = CacheNoticeKind::State;
    std::int64_t revision = 0;
    std::vector<KeyValue> kvs;
    std::vector<Event> events;
};

namespace detail {

inline CacheView cache_view(const ks_cache_view& from) { return {from.revision, list(from.kvs, from.len, key_value)}; }

inline CacheNotice cache_notice(const ks_cache_notice& from) {
    return {static_cast<CacheNoticeKind>(from.kind), from.revision, list(from.kvs, from.kvs_len, key_value),
            list(from.events, from.events_len, event)};
}

inline std::vector<CacheNotice> cache_notices(const ks_cache_notices& from) {
    return list(from.notices, from.len, cache_notice);
}

}  // namespace detail

template <class Face>
class BasicCacheSubscription : public detail::View<ks_subscription> {
public:
    using View::View;

    /// Waits for the next notices and returns those that have arrived. After `cancel` it returns
    /// `std::nullopt`. Cancelling this call loses no notice.
    Returns<Face, std::optional<std::vector<CacheNotice>>> next_batch() const {
        return Face::run(ks_subscription_next(handle_, MAX_NOTICES), detail::optional_record<detail::cache_notices>);
    }

private:
    static constexpr std::size_t MAX_NOTICES = 1000;
};

/// The changes of a cache: an input range of `CacheNotice`, which begins with all keys. A reader that is too slow to
/// receive every change gets all keys again.
class CacheSubscription : public detail::Stream<BasicCacheSubscription, CacheNotice> {
public:
    using Stream::Stream;

    /// Cancels the subscription and drops what was not read. Another thread may be reading; its loop ends.
    void cancel() {
        ks_subscription_cancel(handle_);
        cancelled_.set();
    }

private:
    friend class Cache;

    /// The cache, if it was a temporary.
    detail::Pointer<ks_cache> cache_;
};

template <class Face>
class BasicCache : public detail::View<ks_cache> {
public:
    using View::View;

    /// Reads one key from memory.
    std::optional<KeyValue> get(std::string_view key) const {
        return detail::optional_record<detail::key_value>(detail::checked(ks_cache_get, handle_, detail::bytes(key)));
    }

    /// Reads keys from memory, all at one revision. They must lie in the cache's range.
    CacheView range(const Keys& keys) const {
        return detail::record<detail::cache_view>(detail::checked(ks_cache_range, handle_, keys.raw()));
    }

    /// How far the cache is behind the server. Sends no request.
    Lag lag() const { return detail::record<detail::lag>(detail::checked(ks_cache_lag, handle_)); }

    /// Why the keys may be stale, such as an outage or a missing permission. Nothing while they are current. The cache
    /// retries by itself. Sends no request.
    std::optional<Error> error() const { return detail::error_of(ks_cache_check, handle_); }

    /// Waits until the cache has every write that completed before this call. Returns its revision.
    Returns<Face, std::int64_t> sync() const { return Face::run(ks_cache_sync(handle_), detail::number<std::int64_t>); }

    /// Waits until the cache has every write up to `revision`.
    Returns<Face, void> reach(std::int64_t revision) const {
        return Face::run(ks_cache_reach(handle_, revision), detail::nothing);
    }

    CacheSubscription subscribe() const { return CacheSubscription(detail::checked(ks_cache_subscribe, handle_)); }

    /// Closes the cache and its subscriptions, and frees the memory.
    void close() const { ks_cache_close(handle_); }
};

/// A copy of a key range in memory. All its keys are of one revision at any moment.
class Cache : public detail::Owner<BasicCache> {
public:
    using Owner::Owner;

    /// All keys first, and then every change, for as long as this cache exists.
    CacheSubscription subscribe() const& { return Owner::subscribe(); }

    /// The subscription to a temporary cache keeps that cache.
    CacheSubscription subscribe() && {
        CacheSubscription subscription = Owner::subscribe();
        subscription.cache_.reset(std::exchange(handle_, nullptr));
        return subscription;
    }
};

}  // namespace keystead
