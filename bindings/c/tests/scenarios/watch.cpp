// Watches.
#include "scenarios.hpp"

SCENARIO(a_watch_tells_every_change_in_order) {
    WatchOptions options;
    options.prev_kv = true;
    Watch watch = client.watch(prefix("k/"), options);
    client.put("k/a", "1");
    client.put("k/a", "2");
    client.remove("k/a");
    // A loop that ends early loses nothing.
    const Event first = take(watch.events(), 1)[0];
    const std::vector<Event> rest = take(watch.events(), 2);
    expect(first.kind == EventKind::Put && first.kv.value == "1" && !first.prev_kv);
    expect(rest[0].kind == EventKind::Put && rest[0].kv.value == "2" && rest[0].prev_kv->value == "1");
    expect(rest[1].kind == EventKind::Delete && rest[1].kv.key == "k/a" && rest[1].kv.value.empty());
    expect(watch.lag().connected && watch.lag().revision >= rest[1].kv.mod_revision);
    fails(ErrorKind::DeadlineExceeded, watch.next(50ms));
    expect(failure([&] { watch.next(1ms); }).outcome() == Outcome::NotApplied);
    watch.cancel();
    expect(!watch.next() && !watch.next_batch() && watch.events().begin() == watch.events().end());
}

SCENARIO(a_callback_gets_every_change_although_it_raises) {
    std::string seen;
    std::atomic<bool> ended = false;
    WatchListener listener;
    listener = client.watch("k").on_event([&](const Event& event) {
        seen += event.kv.value;
        if (seen == "1") throw std::runtime_error("expected by this test");
        if (seen == "12") throw 42;
        listener = {};
        ended = true;
    });
    for (const char* value : {"1", "2", "3", "4"}) client.put("k", value);
    until([&] { return ended.load(); });
    expect(seen == "123");
}

SCENARIO(the_first_callback_can_stop_its_watch) {
    for (const char* key : {"k/1", "k/2"}) client.put(key, "");
    const auto calls = std::make_shared<std::atomic<int>>(0);
    WatchListener listener;
    listener = client.watch(prefix("k/"), {.state_first = true}).on_event_while([calls](const Event&) {
        ++*calls;
        return false;
    });
    // The thread destroys the callback when it ends.
    until([&] { return calls.use_count() == 1; });
    expect(*calls == 1);
}

SCENARIO(the_destructor_of_a_listener_waits_for_its_callback) {
    for (const char* key : {"k/1", "k/2"}) client.put(key, "");
    std::atomic<int> started = 0, returned = 0;
    {
        Watch watch = client.watch(prefix("k/"), {.state_first = true});
        const auto reader = watch.async();
        const WatchListener listener = std::move(watch).on_event([&](const Event&) {
            ++started;
            // Blocks until the destructor has cancelled the watch.
            while (reader.next_batch().wait(LIMIT)) {
            }
            client.get("k/1");
            ++returned;
        });
        until([&] { return started > 0; });
    }
    expect(started == 1 && returned == 1);
}

SCENARIO(progress_is_told_to_those_who_ask) {
    WatchOptions options;
    options.progress = true;
    Watch watch = client.watch("k", options);
    const std::int64_t revision = client.put("k", "1").header.revision;
    std::vector<Notice> notices;
    do {
        notices = *watch.next_batch();
        for (const Notice& notice : notices) {
            expect(notice.kind == NoticeKind::Events || notice.kind == NoticeKind::Progress);
        }
    } while (notices.back().kind != NoticeKind::Events);
    expect(notices.back().revision >= revision);
}

SCENARIO(requested_progress_follows_the_earlier_changes) {
    Watch watch = client.watch("k");
    client.put("k", "1");
    const std::int64_t written = client.put("other", "1").header.revision;
    expect(watch.request_progress() >= written);
    expect(watch.next()->kind == NoticeKind::Events);
    expect(watch.next()->revision >= written);
    auto reading = watch.async().next_batch().future();
    watch.request_progress();
    expect(reading.get()->front().kind == NoticeKind::Progress);
}

SCENARIO(history_that_is_gone_is_told_as_the_state) {
    WatchOptions options;
    options.start_revision = client.put("k", "1").header.revision;
    client.compact(client.put("k", "2").header.revision);
    Watch watch = client.watch("k", options);
    const std::optional<Notice> reset = watch.next();
    expect(reset->kind == NoticeKind::Reset && reset->cause == ResetCause::Compacted && reset->page == 0 &&
           reset->last);
    expect(reset->kvs.size() == 1 && reset->kvs[0].value == "2");
    Watch events = client.watch("k", options);
    const Error failed = failure([&] { take(events.events(), 1); });
    expect(failed.kind() == ErrorKind::Compacted && failed.outcome() == Outcome::NotApplied && !failed.current());
    std::promise<ErrorKind> ended;
    const auto on_error = [&](const Error& error) { ended.set_value(error.kind()); };
    std::future<ErrorKind> cause = ended.get_future();
    const WatchListener listener = client.watch("k", options).on_event([](const Event&) {}, on_error);
    expect(cause.get() == ErrorKind::Compacted);
    options.on_gap = OnGap::Fail;
    Watch failing = client.watch("k", options);
    fails(ErrorKind::Compacted, failing.next());
}

SCENARIO(a_restart_below_an_idle_watch_loses_nothing) {
    Server server;
    const Client here = server.client(patient());
    Watch watch = here.watch(prefix("k/"));
    here.put("k/1", "before");
    expect(watch.next()->events[0].kv.key == "k/1");
    server.kill();
    const std::optional<Notice> cut = watch.next();
    expect(cut->kind == NoticeKind::Disconnected && cut->error && *cut->error->what() != 0);
    server.restart();
    here.put("k/2", "after");
    bool resumed = false;
    for (const Notice& notice : watch) {
        resumed |= notice.kind == NoticeKind::Resumed;
        if (notice.kind != NoticeKind::Events) continue;
        expect(resumed && notice.events.size() == 1 && notice.events[0].kv.key == "k/2");
        break;
    }
}

SCENARIO(what_differs_is_told_to_those_who_ask) {
    Server server;
    const Client here = server.client(patient());
    WatchOptions options;
    options.state_first = true;
    options.on_gap = OnGap::Diff;
    here.put("k/a", "1");
    Watch watch = here.watch(prefix("k/"), options);
    here.put("k/b", "1");
    expect(take(watch.events(), 2)[0].kv.key == "k/a");
    // The history is compacted as soon as the server is back, perhaps before the watch is.
    server.kill();
    expect(watch.next()->kind == NoticeKind::Disconnected);
    server.restart();
    here.remove("k/a");
    here.compact(here.put("k/b", "2").header.revision);
    // Either way it tells each change, and no key that did not change.
    for (const Event& event : take(watch.events(), 2)) {
        expect(event.kind == EventKind::Delete ? event.kv.key == "k/a" : event.kv.value == "2");
    }
}

SCENARIO(a_slow_reader_costs_no_memory) {
    WatchOptions options;
    options.buffer_bytes = 100'000;
    Watch watch = client.watch(prefix("k/"), options);
    const std::string value(10'000, 'x');
    for (int number = 100; number < 300; ++number) other.put("k/" + std::to_string(number), value);
    until([&] { return watch.lag().buffered_bytes > 0; });
    expect(watch.lag().buffered_bytes < 3 * options.buffer_bytes);
    int number = 100;
    for (const Event& event : take(watch.events(), 200)) expect(event.kv.key == "k/" + std::to_string(number++));
}
