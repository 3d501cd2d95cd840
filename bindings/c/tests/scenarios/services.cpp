// Barriers, queues, service discovery and caches.
#include "scenarios.hpp"

SCENARIO(a_barrier_holds_everybody_up) {
    const auto mine = client.barrier("b"), theirs = other.barrier("b");
    mine.wait();
    expect(theirs.hold() && !mine.hold());
    fails(ErrorKind::DeadlineExceeded, client.async().barrier("b").wait().wait(50ms));
    fails(ErrorKind::DeadlineExceeded, mine.wait(0ms));
    std::future<void> waiting = client.async().barrier("b").wait().future();
    expect(mine.release() && !theirs.release());
    waiting.get();
}

SCENARIO(an_item_goes_to_one_taker) {
    const auto mine = client.queue("q"), theirs = other.queue("q");
    mine.enqueue("1");
    mine.enqueue("2");
    expect(theirs.dequeue() == "1" && mine.dequeue(LIMIT) == "2");
    fails(ErrorKind::DeadlineExceeded, mine.dequeue(50ms));
    fails(ErrorKind::DeadlineExceeded, mine.dequeue(0ms));
    mine.enqueue("3");
    expect(mine.dequeue() == "3");
}

SCENARIO(a_claimed_item_returns_unless_it_is_acknowledged) {
    client.queue("q").enqueue("1");
    {
        const ClaimedItem dropped = client.queue("q").claim();
        fails(ErrorKind::DeadlineExceeded, other.queue("q").claim({.timeout = 0ms}));
    }
    const ClaimedItem item = other.queue("q").claim();
    expect(item.value() == "1" && item.held());
    item.ack();
    fails(ErrorKind::LockLost, item.ack());
    fails(ErrorKind::DeadlineExceeded, client.queue("q").dequeue(0ms));
}

SCENARIO(a_failing_item_is_retried_and_becomes_a_dead_letter) {
    const auto queue = client.queue("q");
    queue.enqueue("slow");
    queue.enqueue("bad");
    queue.claim({}).retry(1h);
    std::string id;
    for (int delivery = 1; delivery <= 2; delivery++) {
        const ClaimedItem item = queue.claim(Attempts(2, "failed"));
        expect(item.value() == "bad" && item.deliveries() == delivery);
        id = item.id();
        item.retry();
    }
    expect(queue.length() == 1 && other.queue("failed").claim().id() == id);
}

SCENARIO(closing_an_object_ends_its_waits) {
    const LeaderObserver observer = client.election("e").observe();
    const Resolver resolver = client.resolve("svc");
    const Cache cache = client.cache(prefix("cfg/"));
    expect(!observer.next().kv && !resolver.error() && !cache.error());
    auto leader = observer.async().next().future();
    auto endpoints = resolver.async().changed({}).future();
    observer.close();
    resolver.close();
    cache.close();
    fails(ErrorKind::Closed, leader.get());
    fails(ErrorKind::Closed, endpoints.get());
    expect(resolver.error()->kind() == ErrorKind::Closed && cache.error()->kind() == ErrorKind::Closed);
}

SCENARIO(what_comes_from_a_temporary_keeps_working) {
    const auto election = client.with_namespace("").election("e");
    CacheSubscription changes = client.cache(prefix("e/")).subscribe();
    expect(changes.next()->kvs.empty());
    const Leadership leadership = election.campaign("me");
    expect(changes.next()->events[0].kv.value == "me");
}

SCENARIO(a_candidate_leads_again_after_a_loss) {
    std::atomic<int> terms = 0, errors = 0;
    const auto work = [&](const Leadership&, const StopSignal& stop) {
        ++terms;
        stop.wait();
    };
    const Candidate candidate = client.election("e").lead("me", work, {}, [&](const std::exception&) { ++errors; });
    until([&] { return terms == 1; });
    {
        const Candidate waiting = other.election("e").lead("you", work);
        until([&] { return other.range(prefix("e/")).count == 2; });
    }
    other.remove(prefix("e/"));
    until([&] { return terms == 2; });
    expect(candidate.leads() && errors == 1 && !candidate.error());
    candidate.close();
    expect(!candidate.leads() && !candidate.active() && !other.election("e").leader());

    const Candidate stopped = client.election("e").lead("me", work);
    until([&] { return terms == 3; });
    stopped.stop();
    until([&] { return !stopped.active(); });

    const Candidate refused = client.election("").lead("me", work, {}, [&](const std::exception&) { ++errors; });
    until([&] { return !refused.active(); });
    expect(errors == 2 && refused.error()->kind() == ErrorKind::InvalidArgument);
}

SCENARIO(a_service_is_found_while_it_is_registered) {
    const Endpoint first{"10.0.0.1:80", R"({"zone":"a"})"}, second{"10.0.0.2:80"};
    const Registration registration = client.register_endpoint("svc", first, 5s);
    expect(registration.key() == "svc/10.0.0.1:80" && registration.status().registered);
    const Resolver resolver = client.resolve("svc");
    expect(resolver.endpoints() == std::vector{first} && resolver.pick() == first &&
           resolver.pick(Pick::Random) == first);
    std::vector<Endpoint> both;
    {
        const Registration other_one = client.register_endpoint("svc", second);
        expect(resolver.sync() > 0);
        both = resolver.endpoints();
        expect(both == std::vector{first, second} && resolver.pick() != resolver.pick());
    }
    expect(resolver.changed(both) == std::vector{first});
    registration.withdraw();
    resolver.sync();
    expect(!resolver.pick());
    resolver.close();
    fails(ErrorKind::Closed, resolver.pick());
}

SCENARIO(a_registration_comes_back_when_its_session_was_lost) {
    const Registration registration = client.register_endpoint("svc", {"10.0.0.1:80"}, 6s);
    const std::int64_t lease = other.get("svc/10.0.0.1:80")->lease;
    RegistrationStatus status = registration.status();
    other.revoke(lease);
    while (!status.registered || !status.loss) status = registration.changed(status);
    expect(other.get("svc/10.0.0.1:80")->lease != lease);
    registration.withdraw();
    expect(!other.get("svc/10.0.0.1:80"));
    fails(ErrorKind::Closed, registration.withdraw());
}

SCENARIO(keys_of_a_cache_are_read_at_one_revision) {
    for (const char* key : {"db/password", "db/user", "db/\xff"}) client.put(key, "old");
    const Cache cache = client.cache(prefix("db/"));
    const CacheView view = cache.range(prefix("db/"));
    cache.reach(client.remove(prefix("db/")).header.revision);
    expect(view.get("db/user")->value == "old" && view.get("db/\xff") && !view.get("db/u") && !view.get("e"));
}

SCENARIO(a_cache_is_in_step_with_the_store) {
    other.put("cfg/a", "1");
    const Cache cache = client.cache(prefix("cfg/"));
    expect(cache.get("cfg/a")->value == "1" && !cache.get("cfg/b"));
    CacheSubscription news = cache.subscribe();
    const std::optional<CacheNotice> state = news.next();
    expect(state->kind == CacheNoticeKind::State && state->kvs.size() == 1 && state->kvs[0].value == "1");
    const std::int64_t revision = other.put("cfg/b", "2").header.revision;
    cache.reach(revision);
    expect(cache.get("cfg/b")->value == "2");
    const CacheNotice change = take(news, 1)[0];
    expect(change.kind == CacheNoticeKind::Changes && change.events[0].kv.value == "2");
    other.put("cfg/b", "3");
    expect(cache.sync() > revision);
    const CacheView view = cache.range(prefix("cfg/"));
    expect(view.revision > revision && view.kvs.size() == 2 && view.kvs[1].value == "3" && cache.lag().connected);
    expect(news.next()->events[0].kv.value == "3");
    fails(ErrorKind::DeadlineExceeded, news.next(10ms));
    news.cancel();
    expect(!news.next());
    cache.close();
    fails(ErrorKind::Closed, cache.get("cfg/a"));
    fails(ErrorKind::Closed, cache.sync());
}
