// Leases, sessions, locks, elections and jobs.
#include "scenarios.hpp"

#include <algorithm>

#include <unistd.h>

namespace {

LockOptions within(std::chrono::milliseconds timeout) {
    LockOptions options;
    options.timeout = timeout;
    return options;
}

}  // namespace

SCENARIO(a_lease_is_used_by_its_id) {
    expect(other.lease(60s, 4711).id == 4711 && client.keep_alive(4711) == 60s);
    fails(ErrorKind::FailedPrecondition, client.lease(60s, 4711));
    client.revoke(4711);
    fails(ErrorKind::LeaseNotFound, client.keep_alive(4711));
}

SCENARIO(a_lease_ends_by_itself) {
    const Lease lease = client.lease(60s);
    PutOptions attached;
    attached.lease = lease.id;
    client.put("k", "v", attached);
    expect(lease.ttl == 60s && client.get("k")->lease == lease.id);
    const std::vector<std::int64_t> all = client.leases();
    expect(std::count(all.begin(), all.end(), lease.id) == 1);
    const LeaseStatus left = client.time_to_live(lease.id, true);
    expect(left.remaining > 0ms && left.remaining <= 60s && left.ttl == 60s && left.keys.size() == 1);
    expect(client.keep_alive(lease.id) == 60s);
    client.revoke(lease.id);
    expect(!client.get("k") && !client.time_to_live(lease.id).remaining);
    fails(ErrorKind::LeaseNotFound, client.put("k", "v", attached));
}

SCENARIO(a_timeout_of_zero_tries_once) {
    const Lock held = client.lock("x", within(0ms));
    fails(ErrorKind::LockTimeout, client.lock("x", within(0ms)));
    const auto leader = client.election("e").campaign("first", within(0ms));
    fails(ErrorKind::LockTimeout, client.election("e").campaign("second", within(0ms)));
}

SCENARIO(a_session_keeps_what_is_attached_to_it) {
    const Session session = client.session(6s);
    session.put("worker", "here");
    expect(session.ttl() == 6s && session.state() == State::Active && !session.loss());
    expect(client.get("worker")->lease == session.lease());
    auto before = session.remaining();
    until([&] { return session.remaining() > std::exchange(before, session.remaining()); });
    fails(ErrorKind::DeadlineExceeded, session.async().lost().wait(10ms));
    session.close();
    expect(session.state() == State::Lost && session.loss() == Loss::Revoked && session.lost() == Loss::Revoked);
    expect(!client.get("worker"));
    fails(ErrorKind::LeaseNotFound, session.put("worker", "here"));
    {
        const Session short_lived = client.session(60s);
        short_lived.put("worker", "again");
    }
    until([&] { return !client.get("worker"); });
}

SCENARIO(a_session_that_somebody_revokes_is_told) {
    const Session session = client.session(6s);
    other.revoke(session.lease());
    const Loss loss = session.lost();
    expect(loss == Loss::Revoked || loss == Loss::Expired || loss == Loss::Forgotten);
}

SCENARIO(a_callback_hears_of_a_loss) {
    const Session session = client.session(10s);
    std::promise<Loss> heard;
    std::future<Loss> loss = heard.get_future();
    session.on_lost([&](Loss why) { heard.set_value(why); });
    expect(loss.wait_for(50ms) == std::future_status::timeout);
    session.close();
    expect(loss.wait_for(LIMIT) == std::future_status::ready && loss.get() == Loss::Revoked);
}

SCENARIO(a_lock_has_one_holder) {
    std::int64_t first = 0;
    {
        const Lock lock = client.lock("x");
        first = lock.fencing_token();
        expect(lock.held() && lock.state() == State::Active && !lock.loss() && lock.lease() != 0);
        expect(lock.key().rfind("x/", 0) == 0);
        lock.check();
        expect(!other.try_lock("x"));
        fails(ErrorKind::LockTimeout, other.lock("x", within(50ms)));
        fails(ErrorKind::DeadlineExceeded, lock.async().lost().wait(10ms));
    }
    // The destructor has released it.
    Lock theirs = other.lock("x", within(LIMIT));
    expect(theirs.fencing_token() > first && !client.try_lock("x"));
    // Moving a lock keeps it; assigning another one releases it.
    Lock moved = std::move(theirs);
    moved.check();
    moved = other.lock("y");
    LockOptions options = within(LIMIT);
    options.ttl = 5s;
    const Lock mine = client.lock("x", options);
    mine.unlock();
    mine.unlock();
    expect(!mine.held());
    fails(ErrorKind::LockLost, mine.check());
}

SCENARIO(a_lock_says_who_holds_it_and_who_waits) {
    const auto pid = static_cast<std::uint32_t>(getpid());
    const Lock lock = client.lock("locks/x");
    const auto never = [](auto&&...) { std::abort(); };
    Running waiting = other.async().lock("locks/x").then(never, never);
    until([&] { return !other.locks("locks/")[0].waiters.empty(); });
    const LockQueue queue = other.locks("locks/")[0];
    expect(queue.name == "locks/x" && queue.holders.size() == 1 && queue.waiters.size() == 1);
    const LockClient& holder = queue.holders[0];
    expect(holder.key == lock.key() && holder.lease == lock.lease() && holder.fencing_token == lock.fencing_token());
    expect(holder.process && holder.process->pid == pid && queue.waiters[0].process->pid == pid);
    const auto held_for = std::chrono::system_clock::now() - holder.process->since;
    expect(!holder.process->host.empty() && held_for > -LIMIT && held_for < 2 * LIMIT);
    expect(waiting.cancel());
    // The key of a candidate has no room for its process.
    const Leadership leadership = other.election("e").campaign("me");
    expect(other.locks("e").at(0).holders.at(0).lease == leadership.lease() && !other.locks("e")[0].holders[0].process);
}

SCENARIO(a_wait_that_is_given_up_leaves_nothing_behind) {
    const auto queue = [&] { return other.range(prefix("x/")).count; };
    const Lock theirs = other.lock("x");
    const Error failed = failure([&] { (void)client.lock("x", within(50ms)); });
    expect(failed.kind() == ErrorKind::LockTimeout);
    expect(std::string(failed.what()) == "timed out after 50ms waiting for \"x\"");
    fails(ErrorKind::DeadlineExceeded, client.async().lock("x").wait(50ms));
    fails(ErrorKind::LockTimeout, client.lock("x", within(0ms)));
    until([&] { return queue() == 1; });
    const auto never = [](auto&&...) { std::abort(); };
    Running waiting = client.async().lock("x").then(never, never);
    until([&] { return queue() == 2; });
    expect(waiting.cancel() && !waiting.cancel());
    until([&] { return queue() == 1; });
    theirs.unlock();
    expect(client.try_lock("x").has_value());
}

SCENARIO(a_waiter_whose_client_is_closed_gets_closed) {
    const Lock held = other.lock("x");
    std::future<Lock> waiting = client.async().lock("x").future();
    until([&] { return other.range(prefix("x/")).count == 2; });
    client.close();
    fails(ErrorKind::Closed, waiting.get());
}

SCENARIO(a_guarded_write_needs_the_lock) {
    const Lock lock = client.lock("x");
    lock.put("data", "mine");
    Txn txn;
    txn.when = {key("data").value() == "mine"};
    txn.then = {Op::put("data", "still"), Op::get("data")};
    expect(lock.txn(txn).results[1].range->kvs[0].value == "still");
    other.remove(lock.key());
    const Error failed = failure([&] { lock.put("data", "stolen"); });
    expect(failed.kind() == ErrorKind::LockLost && failed.outcome() == Outcome::NotApplied);
    fails(ErrorKind::LockLost, lock.txn(txn));
    expect(!lock.held() && lock.lost() == Loss::Revoked && other.get("data")->value == "still");
}

SCENARIO(a_stale_unlock_harms_nobody) {
    const Lock lock = client.lock("x");
    other.remove(lock.key());
    const Lock theirs = other.lock("x");
    fails(ErrorKind::LockLost, lock.unlock());
    theirs.put("data", "theirs");
}

SCENARIO(readers_share_what_writers_have_alone) {
    const auto mine = client.rwlock("rw"), theirs = other.rwlock("rw");
    {
        const Lock reader = mine.read();
        expect(theirs.try_read().has_value() && !theirs.try_write());
        fails(ErrorKind::LockTimeout, theirs.write(within(50ms)));
    }
    const Lock writer = mine.write(within(LIMIT));
    fails(ErrorKind::LockTimeout, theirs.read(within(50ms)));
    expect(!theirs.try_read());
    writer.unlock();
    expect(theirs.try_write().has_value());
}

SCENARIO(a_semaphore_has_so_many_permits) {
    const auto mine = client.semaphore("s", 2), theirs = other.semaphore("s", 2);
    const Lock first = mine.acquire();
    const std::optional<Lock> second = theirs.try_acquire();
    expect(second && !mine.try_acquire());
    fails(ErrorKind::LockTimeout, mine.acquire(within(50ms)));
    first.unlock();
    (void)mine.acquire();
}

SCENARIO(an_election_has_one_leader) {
    const auto election = client.election("e");
    expect(!election.leader());
    const LeaderObserver observer = election.observe();
    expect(observer.next().kind == LeaderEventKind::NoLeader);
    const Leadership mine = election.campaign("me");
    expect(observer.next().kv->value == "me" && mine.held() && mine.term() == mine.fencing_token());
    mine.proclaim("me, again");
    const LeaderEvent event = observer.next();
    expect(event.kind == LeaderEventKind::Leader && event.kv->value == "me, again");
    expect(event.kv->create_revision == mine.term() && election.leader()->value == "me, again");
    mine.put("plan", "mine");
    fails(ErrorKind::LockTimeout, other.election("e").campaign("they", within(50ms)));
    fails(ErrorKind::DeadlineExceeded, observer.async().next().wait(10ms));
    mine.resign();
    const Leadership theirs = other.election("e").campaign("they");
    expect(theirs.term() > mine.term());
    fails(ErrorKind::LockLost, mine.proclaim("me?"));
}

SCENARIO(a_leadership_is_guarded_like_a_lock) {
    const Leadership leadership = client.election("e").campaign("me");
    leadership.check();
    expect(leadership.state() == State::Active && !leadership.loss() && leadership.lease() != 0);
    expect(leadership.key().rfind("e/", 0) == 0);
    Txn txn;
    txn.then = {Op::put("data", "mine")};
    expect(leadership.txn(txn).succeeded);
    other.remove(leadership.key());
    fails(ErrorKind::LockLost, leadership.txn(txn));
    expect(leadership.lost() == Loss::Revoked);
}

SCENARIO(a_candidate_whose_lease_ends_never_leads) {
    const Lock theirs = other.lock("x");
    const Session session = client.session(6s);
    LockOptions options;
    options.session = &session;
    std::future<Lock> waiting = client.async().lock("x", options).future();
    until([&] { return other.range(prefix("x/")).count == 2; });
    other.revoke(session.lease());
    const ErrorKind kind = failure([&] { (void)waiting.get(); }).kind();
    expect(kind == ErrorKind::LeaseNotFound || kind == ErrorKind::LockLost);
}

SCENARIO(a_job_runs_once_in_a_period) {
    const auto last = [&] { return other.jobs("rep").at(0); };
    {
        const std::optional<JobRun> run = client.job("report", 1h);
        expect(run && !other.job("report", 1h, true));
        const JobStatus status = last();
        expect(status.name == "report" && status.state == JobState::Running && !status.exit_code && !status.took);
        expect(status.every == 1h && status.process.pid == static_cast<std::uint32_t>(getpid()));
        run->finish(3, "42 rows");
    }
    const JobStatus status = last();
    expect(status.state == JobState::Finished && status.exit_code == 3 && status.took && status.output == "42 rows");
    // Only with `retry` does a failed job run again in its period.
    expect(!client.job("report", 1h));
    try {
        const std::optional<JobRun> run = client.job("report", 1h, true);
        expect(run.has_value());
        throw std::logic_error("before the result");
    } catch (const std::logic_error&) {
        // The destructor ran without a result.
    }
    until([&] { return last().state == JobState::Died; });
}

SCENARIO(each_tick_of_a_job_runs_once) {
    const auto runs = [&](const Tick& tick) {
        const std::optional<JobRun> run = client.job("report", 1h, tick);
        if (run) run->finish(0);
        return run.has_value();
    };
    const std::chrono::system_clock::time_point noon(1767614400s);
    expect(runs(Tick::fired(noon + 1h, 30min)) && !runs(Tick::scheduled(noon + 30min)));
    expect(runs(Tick::scheduled(noon)) && runs(Tick::clock()));
    expect(client.job("late", 1h, Tick::fired(noon + 1min))->tick() == noon && !client.job("plain", 1h)->tick());
}

SCENARIO(a_cron_job_records_the_times_that_it_skips) {
    const std::chrono::system_clock::time_point first(1767578400s);  // 03:00 in Berlin
    const auto runs = [&](std::chrono::seconds later) {
        const auto run = client.job("report", {"0 3 * * *", "Europe/Berlin", {}, Tick::fired(first + later)});
        if (run) run->finish(0);
        return run.has_value();
    };
    expect(runs(0s) && !runs(70s) && runs(48h));
    const JobStatus status = other.jobs().at(0);
    expect(status.cron == "0 3 * * * (Europe/Berlin)" && status.skipped == std::vector{first + 24h});
    expect(client.job("other", {"@yearly", "UTC"}).has_value());
}

SCENARIO(a_holder_is_told_when_its_key_is_deleted) {
    const Lock lock = client.lock("x");
    other.remove(lock.key());
    expect(lock.async().lost().wait(LIMIT) == Loss::Revoked && !lock.held());
}

SCENARIO(a_run_is_told_when_it_is_lost) {
    const std::optional<JobRun> run = client.job("report", 1h);
    expect(run->held());
    other.remove("__jobs/report");
    expect(run->async().lost().wait(LIMIT) == Loss::Revoked && !run->held());
}

SCENARIO(an_outage_does_not_read_as_busy) {
    Server server;
    const Client here = server.client(patient());
    server.kill();
    fails(ErrorKind::Unavailable, here.lock("x", {.timeout = 50ms}));
}
