// Watches: every change of some keys, in order.
#pragma once

#include <keystead/exit.hpp>
#include <keystead/failure.hpp>
#include <keystead/kv.hpp>
#include <keystead/thread.hpp>

#include <cstdio>
#include <functional>
#include <mutex>

namespace keystead {

/// What a watch does when the history that it needs was compacted, or the cluster was restored.
enum class OnGap {
    /// It delivers the current keys as `NoticeKind::Reset`.
    Reset = KS_ON_GAP_RESET,
    /// It delivers the difference to what it delivered before as `NoticeKind::Diff`. Needs `state_first` and no filter.
    Diff = KS_ON_GAP_DIFF,
    /// It ends with `ErrorKind::Compacted`.
    Fail = KS_ON_GAP_FAIL,
};

struct WatchOptions {
    /// Begins with the changes of this revision. By default with the next change.
    std::int64_t start_revision = 0;
    /// Delivers the current keys first, then all changes after them.
    bool state_first = false;
    /// Events have the key as it was before.
    bool prev_kv = false;
    /// Leaves out writes.
    bool no_put = false;
    /// Leaves out deletions.
    bool no_delete = false;
    /// Delivers `NoticeKind::Progress` while nothing changes.
    bool progress = false;
    OnGap on_gap = OnGap::Reset;
    /// How many keys the watch may remember for `OnGap::Diff`. By default a million.
    std::uint32_t max_keys = 0;
    /// How many bytes of notices may wait for the application before the server is asked to stop for a while.
    std::size_t buffer_bytes = 0;

    ks_watch_options raw() const {
        ks_watch_options raw{};
        raw.size = sizeof raw;
        raw.start_revision = start_revision;
        raw.state_first = state_first;
        raw.prev_kv = prev_kv;
        raw.no_put = no_put;
        raw.no_delete = no_delete;
        raw.progress = progress;
        raw.on_gap = static_cast<int>(on_gap);
        raw.max_keys = max_keys;
        raw.buffer_bytes = buffer_bytes;
        return raw;
    }
};

enum class EventKind {
    Put = KS_EVENT_KIND_PUT,
    /// The key was deleted, or its lease ended.
    Delete = KS_EVENT_KIND_DELETE,
};

/// One change of one key.
struct Event {
    EventKind kind = EventKind::Put;
    /// The key after the change. A deleted one has no value.
    KeyValue kv;
    /// The key before the change, if `prev_kv` asked for it and it is known.
    std::optional<KeyValue> prev_kv;
};

/// The kinds of notices. Later versions may add some: skip those that you do not know.
enum class NoticeKind {
    /// `events` has changes of one revision.
    Events = KS_NOTICE_KIND_EVENTS,
    /// Every change up to `revision` was delivered.
    Progress = KS_NOTICE_KIND_PROGRESS,
    /// The connection is lost for the reason in `error`. The watch connects again by itself.
    Disconnected = KS_NOTICE_KIND_DISCONNECTED,
    /// The watch is connected again and has missed nothing.
    Resumed = KS_NOTICE_KIND_RESUMED,
    /// `kvs` has a page of the current keys. An application that keeps a copy clears it at page 0 and adds the keys of
    /// each page.
    Reset = KS_NOTICE_KIND_RESET,
    /// `events` has the difference between what was delivered before and the current keys.
    Diff = KS_NOTICE_KIND_DIFF,
};

/// Why a watch delivers keys instead of their history.
enum class ResetCause {
    /// `state_first` asked for it.
    Begun = KS_RESET_CAUSE_BEGUN,
    /// The history was compacted before the watch received it.
    Compacted = KS_RESET_CAUSE_COMPACTED,
    /// The cluster was restored from a snapshot. Some delivered changes may no longer exist.
    Restored = KS_RESET_CAUSE_RESTORED,
};

/// What a watch reports.
struct Notice {
    NoticeKind kind = NoticeKind::Events;
    std::int64_t revision = 0;
    std::vector<Event> events;
    std::vector<KeyValue> kvs;
    /// The number of the page of a `Reset`, from 0.
    std::uint32_t page = 0;
    /// Whether this is the last part: of the changes of a revision, of the pages of a `Reset`, or of a `Diff`.
    bool last = false;
    /// Only for `Reset` and `Diff`.
    std::optional<ResetCause> cause;
    /// Only for `Disconnected`.
    std::optional<Error> error;
};

/// How far a watch or a cache is behind the server.
struct Lag {
    /// Every change up to this revision has arrived.
    std::int64_t revision = 0;
    /// The age of that knowledge.
    std::chrono::milliseconds staleness{};
    /// The size of the notices that wait for the application.
    std::size_t buffered_bytes = 0;
    bool connected = false;
};

namespace detail {

inline Event event(const ks_event& from) {
    return {static_cast<EventKind>(from.kind), key_value(from.kv), optional(from.prev_kv, key_value)};
}

/// The errors of notices share the memory of all notices of a batch.
inline std::optional<std::vector<Notice>> notices(void* result) {
    if (result == nullptr) return std::nullopt;
    const std::shared_ptr<const ks_notices> batch(static_cast<const ks_notices*>(result), Free());
    return list(batch->notices, batch->len, [&](const ks_notice& from) {
        Notice notice{static_cast<NoticeKind>(from.kind),
                      from.revision,
                      list(from.events, from.events_len, event),
                      list(from.kvs, from.kvs_len, key_value),
                      from.page,
                      from.last,
                      {},
                      {}};
        if (from.cause != KS_RESET_CAUSE_NONE) notice.cause = static_cast<ResetCause>(from.cause);
        if (from.error != nullptr) notice.error = Error(std::shared_ptr<const ks_error>(batch, from.error));
        return notice;
    });
}

inline Lag lag(const ks_lag& from) {
    return {from.revision, std::chrono::milliseconds(from.staleness_ms), from.buffered_bytes, from.connected};
}

inline void print_watch_error(const Error& error) {
    std::fprintf(stderr, "keystead: a watch has failed, so its callback gets no more changes: %s\n", error.what());
}

}  // namespace detail

class WatchListener;

template <class Face>
class BasicWatch : public detail::View<ks_watcher> {
public:
    using View::View;

    /// Waits for the next notices and returns those that have arrived. After `cancel` it returns
    /// `std::nullopt`. Cancelling this call loses no notice.
    ///
    /// A callback of this call still runs after the watch was cancelled or destroyed. `Watch::on_event` does not.
    Returns<Face, std::optional<std::vector<Notice>>> next_batch() const {
        return Face::run(ks_watch_next(handle_, MAX_CHANGES), detail::notices);
    }

    /// Requests a `NoticeKind::Progress`, without waiting for it, and returns the store's current revision. The notice
    /// follows all changes up to that revision; `Watch::events` skips it. Another thread may be reading.
    Returns<Face, std::int64_t> request_progress() const {
        return Face::run(ks_watch_request_progress(handle_), detail::number<std::int64_t>);
    }

    /// How far the watch is behind the server. Sends no request.
    Lag lag() const { return detail::record<detail::lag>(detail::checked(ks_watch_lag, handle_)); }

private:
    /// How many changes a batch has, or slightly more.
    static constexpr std::size_t MAX_CHANGES = 1000;
};

/// A running watch: an input range of `Notice`. It survives lost connections and misses nothing: what it cannot
/// deliver, it reports. Its destructor ends it.
class [[nodiscard]] Watch : public detail::Stream<BasicWatch, Notice> {
public:
    /// The single changes of a watch: an input range of `Event`.
    class Events {
    public:
        explicit Events(Watch& watch) : watch_(&watch) {}

        /// Waits for the next change. Nothing after `cancel`.
        std::optional<Event> next() { return watch_->next_event(); }

        detail::Iterator<Events, Event> begin() { return detail::Iterator<Events, Event>(*this); }
        detail::Iterator<Events, Event> end() { return {}; }

    private:
        Watch* watch_;
    };

    using Stream::Stream;

    /// The single changes. With `state_first` they begin with a write of each existing key.
    ///
    /// Throws `ErrorKind::Compacted` if changes are missing. The watch itself has the current keys in that case, as
    /// `NoticeKind::Reset`.
    Events events() & { return Events(*this); }

    /// Calls `callback` with each of the `events`, in order and on a thread of its own, where it may block. The result
    /// takes over this watch.
    ///
    ///     const WatchListener listener = client.watch(prefix("config/")).on_event([](const Event& event) { ... });
    ///
    /// A `std::exception` of `callback` is printed to stderr, and the next change is delivered. `on_error` gets the
    /// error that ends the watch, unless the client was closed. With `state_first` and `OnGap::Diff`, a compaction
    /// is no such error.
    ///
    /// The first callback may run before the result is stored, so it must not use that variable without
    /// synchronization. To stop from a callback, use `on_event_while`.
    ///
    /// `exit` ends the callbacks before it destroys the globals that existed when the first listener was created. It
    /// waits for running ones for a second at most.
    WatchListener on_event(std::function<void(const Event&)> callback,
                           std::function<void(const Error&)> on_error = detail::print_watch_error) &&;

    /// Like `on_event`, but cancels the watch when `callback` returns false.
    WatchListener on_event_while(std::function<bool(const Event&)> callback,
                                 std::function<void(const Error&)> on_error = detail::print_watch_error) &&;

    /// Cancels the watch and drops what was not read. Another thread may be reading; its loop ends.
    void cancel() {
        ks_watch_cancel(handle_);
        cancelled_.set();
    }

private:
    std::optional<Event> next_event() {
        if (cancelled_.is_set()) events_.clear();
        while (events_.empty()) {
            std::optional<Notice> notice = next();
            if (!notice) return std::nullopt;
            add_changes(std::move(*notice));
        }
        return detail::pop(events_);
    }

    void add_changes(Notice notice) {
        std::move(notice.events.begin(), notice.events.end(), std::back_inserter(events_));
        if (notice.kind != NoticeKind::Reset) return;
        if (notice.cause != ResetCause::Begun) throw Error(std::make_shared<const ks_error>(MISSING));
        for (KeyValue& kv : notice.kvs) events_.push_back({EventKind::Put, std::move(kv), std::nullopt});
    }

    static constexpr ks_error MISSING{
        KS_ERROR_KIND_COMPACTED,
        KS_OUTCOME_NOT_APPLIED,
        false,
        11,  // gRPC's OUT_OF_RANGE, with which servers refuse a compacted revision
        "changes are no longer available; read the notices of the watch to get the current keys",
        "",
        nullptr,
    };

    /// The changes of the last notice that were not returned yet.
    std::deque<Event> events_;
};

/// A watch that calls a function: see `Watch::on_event`. Its destructor cancels it, so declare it after everything that
/// the function uses.
class [[nodiscard]] WatchListener {
public:
    /// A listener without a watch, to assign one to later.
    WatchListener() = default;
    WatchListener(WatchListener&&) noexcept = default;

    WatchListener& operator=(WatchListener other) noexcept {
        // A running callback may be reading the fields.
        cancel();
        shared_.swap(other.shared_);
        thread_.swap(other.thread_);
        return *this;
    }

    ~WatchListener() { cancel(); }

    /// Cancels the watch and waits for a running callback; none runs afterwards. So do not hold a mutex that the
    /// callback needs. Once the listener is stored, its callback may cancel or destroy it, which does not wait.
    void cancel() const {
        if (!shared_ || thread_->is_forked()) return;
        shared_->cancelled.set();
        shared_->watch.cancel();
        const std::lock_guard<std::recursive_mutex> idle(shared_->calling);
    }

private:
    friend class Watch;

    struct Shared {
        explicit Shared(Watch&& source) : watch(std::move(source)) {}

        void deliver(const std::function<bool(const Event&)>& callback,
                     const std::function<void(const Error&)>& on_error) {
            try {
                for (const Event& event : watch.events()) {
                    call([&] {
                        if (callback(event)) return;
                        cancelled.set();
                        watch.cancel();
                    });
                }
            } catch (const Error& error) {
                watch.cancel();
                if (error.kind() != ErrorKind::Closed) call([&] { on_error(error); });
            }
        }

        template <class Callback>
        void call(Callback callback) {
            const std::lock_guard<std::recursive_mutex> lock(calling);
            try {
                if (!cancelled.is_set()) permit.run(callback);
            } catch (...) {
                const std::string message = detail::caught_message();
                std::fprintf(stderr, "keystead: the callback of a watch threw an exception: %s\n", message.c_str());
            }
        }

        Watch watch;
        detail::Flag cancelled;
        detail::ExitPermit permit;
        std::recursive_mutex calling;
    };

    WatchListener(Watch&& watch, std::function<bool(const Event&)> callback, std::function<void(const Error&)> on_error)
        : shared_(std::make_shared<Shared>(std::move(watch))) {
        // The first callback may use this listener, so it waits until that is complete.
        const std::lock_guard<std::recursive_mutex> lock(shared_->calling);
        thread_ = std::make_unique<detail::Thread>(
            [shared = shared_, changed = std::move(callback), failed = std::move(on_error)] {
                shared->deliver(changed, failed);
            });
    }

    std::shared_ptr<Shared> shared_;
    std::unique_ptr<detail::Thread> thread_;
};

inline WatchListener Watch::on_event(std::function<void(const Event&)> callback,
                                     std::function<void(const Error&)> on_error) && {
    auto always = [changed = std::move(callback)](const Event& event) {
        changed(event);
        return true;
    };
    return std::move(*this).on_event_while(std::move(always), std::move(on_error));
}

inline WatchListener Watch::on_event_while(std::function<bool(const Event&)> callback,
                                           std::function<void(const Error&)> on_error) && {
    return {std::move(*this), std::move(callback), std::move(on_error)};
}

}  // namespace keystead
