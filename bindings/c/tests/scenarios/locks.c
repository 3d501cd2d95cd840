/* Leases, sessions, locks, elections and jobs. */
#include "scenarios.h"

#include <poll.h>
#include <unistd.h>

static size_t keys_below(const char *prefix) {
    ks_range_result *found = ok(ks_range(other, ks_prefix(t(prefix)), NULL));
    return found->len;
}

void a_lease_is_used_by_its_id(void) {
    check(((ks_lease *)ok(ks_lease_grant_with_id(other, 60000, 4711)))->id == 4711);
    fails(KS_ERROR_KIND_FAILED_PRECONDITION, ks_lease_grant_with_id(client, 60000, 4711));
    check(number(ok(ks_lease_keep_alive(client, 4711))) == 60000);
    ok(ks_lease_revoke(client, 4711));
    fails(KS_ERROR_KIND_LEASE_NOT_FOUND, ks_lease_keep_alive(client, 4711));
}

void a_lease_ends_by_itself(void) {
    ks_lease *lease = ok(ks_lease_grant(client, 60000));
    ok(ks_put(client, t("k"), t("v"), OPTIONS(ks_put_options, .lease = lease->id)));
    check(lease->ttl_ms == 60000 && ((ks_kv *)ok(ks_get(client, t("k"))))->lease == lease->id);
    ks_leases *leases = ok(ks_lease_list(client));
    bool listed = false;
    for (size_t each = 0; each < leases->len; each++) {
        listed |= leases->ids[each] == lease->id;
    }
    check(listed);
    ks_lease_status *left = ok(ks_lease_time_to_live(client, lease->id, true));
    check(left->remaining_ms > 0 && left->remaining_ms <= 60000 && left->ttl_ms == 60000 && left->len == 1);
    check(number(ok(ks_lease_keep_alive(client, lease->id))) == 60000);
    ok(ks_lease_revoke(client, lease->id));
    check(ok(ks_get(client, t("k"))) == NULL);
    left = ok(ks_lease_time_to_live(client, lease->id, false));
    check(left->remaining_ms == -1);
    fails(KS_ERROR_KIND_LEASE_NOT_FOUND, ks_put(client, t("k"), t("v"), OPTIONS(ks_put_options, .lease = lease->id)));
}

void a_session_keeps_what_is_attached_to_it(void) {
    ks_session *session = ok(ks_session_open(client, 6000));
    ok(ks_session_put(session, t("worker"), t("here")));
    check(ks_session_ttl_ms(session) == 6000 && ks_session_state(session) == KS_STATE_ACTIVE);
    check(((ks_kv *)ok(ks_get(client, t("worker"))))->lease == ks_session_lease(session));
    /* The remaining time grows when the lease is renewed. */
    int64_t before = ks_session_remaining_ms(session), now = before;
    for (double end = seconds() + 60; now <= before; now = ks_session_remaining_ms(session)) {
        check(seconds() < end);
        before = now;
        poll(NULL, 0, 10);
    }
    check(ks_wait(ks_session_lost(session), 10, &error) == NULL && failed_with(KS_ERROR_KIND_DEADLINE_EXCEEDED));
    ok(ks_session_close(session));
    check(ks_session_state(session) == KS_STATE_LOST && ks_session_loss(session) == KS_LOSS_REVOKED);
    check(number(ok(ks_session_lost(session))) == KS_LOSS_REVOKED);
    check(ok(ks_get(client, t("worker"))) == NULL);
    fails(KS_ERROR_KIND_LEASE_NOT_FOUND, ks_session_put(session, t("worker"), t("here")));
}

void a_session_that_somebody_revokes_is_told(void) {
    ks_session *session = ok(ks_session_open(client, 6000));
    ok(ks_lease_revoke(other, ks_session_lease(session)));
    int64_t loss = number(ok(ks_session_lost(session)));
    check(loss == KS_LOSS_REVOKED || loss == KS_LOSS_EXPIRED || loss == KS_LOSS_FORGOTTEN);
}

void a_callback_hears_of_a_loss(void) {
    ks_session *session = ok(ks_session_open(client, 10000));
    struct heard heard = {0};
    check(ks_start(ks_session_lost(session), hear, &heard, &error));
    check(!was_heard(&heard, 50));
    ok(ks_session_close(session));
    check(was_heard(&heard, LIMIT_MS) && number(heard.result) == KS_LOSS_REVOKED);
}

void a_lock_has_one_holder(void) {
    ks_guard *guard = ok(ks_lock(client, t("x"), NULL));
    ks_bytes *key = keep(ks_guard_key(guard, &error));
    check(strncmp(key->data, "x/", 2) == 0 && ks_guard_lease(guard) != 0);
    check(ks_guard_check(guard, &error) && ks_guard_state(guard) == KS_STATE_ACTIVE && ks_guard_loss(guard) == KS_LOSS_NONE);
    check(ok(ks_try_lock(other, t("x"), NULL)) == NULL);
    fails(KS_ERROR_KIND_LOCK_TIMEOUT, ks_lock(other, t("x"), OPTIONS(ks_lock_options, .timeout_ms = 50)));
    int64_t first = ks_guard_fencing_token(guard);
    ok(ks_unlock(guard));
    ok(ks_unlock(guard));
    check(!ks_guard_check(guard, &error) && failed_with(KS_ERROR_KIND_LOCK_LOST));
    ks_guard *theirs = ok(ks_lock(other, t("x"), OPTIONS(ks_lock_options, .ttl_ms = 5000)));
    check(ks_guard_fencing_token(theirs) > first && ok(ks_try_lock(client, t("x"), NULL)) == NULL);
    /* Freeing a guard releases its lock, although a call waits for its loss. */
    struct heard heard = {0};
    check(ks_start(ks_guard_lost(theirs), hear, &heard, &error));
    check(ks_free(theirs) && ok(ks_lock(client, t("x"), NULL)) != NULL);
    check(was_heard(&heard, LIMIT_MS) && number(heard.result) == KS_LOSS_REVOKED);
}

void a_lock_says_who_holds_it_and_who_waits(void) {
    ks_guard *guard = ok(ks_lock(client, t("locks/x"), NULL));
    /* A user of Go's package, who leaves the value empty. */
    ks_session *session = ok(ks_session_open(other, 10000));
    char key[64];
    snprintf(key, sizeof key, "locks/x/%llx", (unsigned long long)ks_session_lease(session));
    ok(ks_session_put(session, t(key), t("")));
    ks_locks *locks = ok(ks_lock_list(other, t("locks/")));
    check(locks->len == 1 && same(locks->locks->name, "locks/x") && locks->locks->holders_len == 1 && locks->locks->waiters_len == 1);
    const ks_lock_client *holder = locks->locks->holders, *waiter = locks->locks->waiters;
    check(holder->lease == ks_guard_lease(guard) && holder->fencing_token == ks_guard_fencing_token(guard));
    check(holder->process->pid == (uint32_t)getpid() && *holder->process->host && *holder->process->program && holder->process->since > 0);
    check(same(waiter->key, key) && waiter->lease == ks_session_lease(session) && waiter->process == NULL);
    ok(ks_session_close(session));
    ok(ks_unlock(guard));
    locks = ok(ks_lock_list(other, t("")));
    check(locks->len == 0);
}

void a_wait_that_is_given_up_leaves_nothing_behind(void) {
    ks_guard *theirs = ok(ks_lock(other, t("x"), NULL));
    fails(KS_ERROR_KIND_LOCK_TIMEOUT, ks_lock(client, t("x"), OPTIONS(ks_lock_options, .timeout_ms = 50)));
    check(strcmp(failure->message, "timed out after 50ms waiting for \"x\"") == 0);
    /* So does a wait that ends for another reason: its own limit, or a cancellation. */
    check(ks_wait(ks_lock(client, t("x"), NULL), 50, &error) == NULL && failed_with(KS_ERROR_KIND_DEADLINE_EXCEEDED));
    struct heard heard = {0};
    ks_call *call = ks_lock(client, t("x"), NULL);
    check(ks_start(call, hear, &heard, &error));
    while (keys_below("x/") < 2) {
    }
    check(ks_cancel(call) && !ks_cancel(call));
    while (keys_below("x/") > 1) {
    }
    ok(ks_unlock(theirs));
    check(ok(ks_try_lock(client, t("x"), NULL)) != NULL && !was_heard(&heard, 0));
}

void a_waiter_whose_client_is_closed_gets_closed(void) {
    ok(ks_lock(client, t("x"), NULL));
    struct heard heard = {0};
    check(ks_start_nonblocking(ks_lock(other, t("x"), NULL), hear, &heard, &error));
    while (keys_below("x/") < 2) {
    }
    ok(ks_close(other));
    check(was_heard(&heard, LIMIT_MS) && heard.error->kind == KS_ERROR_KIND_CLOSED);
}

void a_guarded_write_needs_the_lock(void) {
    ks_guard *guard = ok(ks_lock(client, t("x"), NULL));
    ok(ks_guard_put(guard, t("data"), t("mine"), NULL));
    ks_compare mine = {.keys = ks_key(t("data")), .field = KS_FIELD_VALUE, .value = t("mine")};
    ks_op still = {.kind = KS_OP_KIND_PUT, .keys = ks_key(t("data")), .value = t("still")};
    const ks_txn *txn = OPTIONS(ks_txn, .when = &mine, .when_len = 1, .then = &still, .then_len = 1);
    ks_txn_result *done = ok(ks_guard_txn(guard, txn));
    check(done->succeeded && done->len == 1);
    ks_bytes *key = keep(ks_guard_key(guard, &error));
    ok(ks_delete(other, ks_key(*key), NULL));
    fails(KS_ERROR_KIND_LOCK_LOST, ks_guard_put(guard, t("data"), t("stolen"), NULL));
    check(failure->outcome == KS_OUTCOME_NOT_APPLIED);
    fails(KS_ERROR_KIND_LOCK_LOST, ks_guard_txn(guard, txn));
    check(ks_guard_state(guard) == KS_STATE_LOST && number(ok(ks_guard_lost(guard))) == KS_LOSS_REVOKED);
    check(same(((ks_kv *)ok(ks_get(other, t("data"))))->value, "still"));
}

void a_stale_unlock_harms_nobody(void) {
    ks_guard *guard = ok(ks_lock(client, t("x"), NULL));
    ks_bytes *key = keep(ks_guard_key(guard, &error));
    ok(ks_delete(other, ks_key(*key), NULL));
    ks_guard *theirs = ok(ks_lock(other, t("x"), NULL));
    fails(KS_ERROR_KIND_LOCK_LOST, ks_unlock(guard));
    ok(ks_guard_put(theirs, t("data"), t("theirs"), NULL));
}

void readers_share_what_writers_have_alone(void) {
    const ks_lock_options *soon = OPTIONS(ks_lock_options, .timeout_ms = 50);
    ks_guard *reader = ok(ks_read_lock(client, t("rw"), NULL));
    ks_guard *beside = ok(ks_try_read_lock(other, t("rw"), NULL));
    check(beside != NULL && ok(ks_try_write_lock(other, t("rw"), NULL)) == NULL);
    fails(KS_ERROR_KIND_LOCK_TIMEOUT, ks_write_lock(other, t("rw"), soon));
    ok(ks_unlock(reader));
    ok(ks_unlock(beside));
    ks_guard *writer = ok(ks_write_lock(client, t("rw"), NULL));
    fails(KS_ERROR_KIND_LOCK_TIMEOUT, ks_read_lock(other, t("rw"), soon));
    check(ok(ks_try_read_lock(other, t("rw"), NULL)) == NULL);
    ok(ks_unlock(writer));
    check(ok(ks_try_write_lock(other, t("rw"), NULL)) != NULL);
}

void a_semaphore_has_so_many_permits(void) {
    ks_guard *first = ok(ks_acquire(client, t("s"), 2, NULL));
    check(ok(ks_try_acquire(other, t("s"), 2, NULL)) != NULL && ok(ks_try_acquire(client, t("s"), 2, NULL)) == NULL);
    fails(KS_ERROR_KIND_LOCK_TIMEOUT, ks_acquire(client, t("s"), 2, OPTIONS(ks_lock_options, .timeout_ms = 50)));
    ok(ks_unlock(first));
    ok(ks_acquire(client, t("s"), 2, NULL));
}

/* What the observer tells next. */
static const ks_kv *leader_of(ks_observer *observer, ks_leader_event_kind kind) {
    ks_leader_event *event = ok(ks_observe_next(observer));
    check(event->kind == (int)kind);
    return event->kv;
}

void an_election_has_one_leader(void) {
    check(ok(ks_leader(client, t("e"))) == NULL);
    ks_observer *observer = keep(ks_observe(client, t("e"), &error));
    check(leader_of(observer, KS_LEADER_EVENT_KIND_NO_LEADER) == NULL);
    ks_guard *mine = ok(ks_campaign(client, t("e"), t("me"), NULL));
    check(same(leader_of(observer, KS_LEADER_EVENT_KIND_LEADER)->value, "me") && ks_guard_check(mine, &error));
    ok(ks_proclaim(mine, t("me, again")));
    const ks_kv *told = leader_of(observer, KS_LEADER_EVENT_KIND_LEADER);
    int64_t term = ks_guard_fencing_token(mine);
    check(same(told->value, "me, again") && told->create_revision == term);
    check(same(((ks_kv *)ok(ks_leader(other, t("e"))))->value, "me, again"));
    ok(ks_guard_put(mine, t("plan"), t("mine"), NULL));
    fails(KS_ERROR_KIND_LOCK_TIMEOUT, ks_campaign(other, t("e"), t("they"), OPTIONS(ks_lock_options, .timeout_ms = 50)));
    check(ks_wait(ks_observe_next(observer), 10, &error) == NULL && failed_with(KS_ERROR_KIND_DEADLINE_EXCEEDED));
    ok(ks_unlock(mine));
    ks_guard *theirs = ok(ks_campaign(other, t("e"), t("they"), NULL));
    check(ks_guard_fencing_token(theirs) > term);
    fails(KS_ERROR_KIND_LOCK_LOST, ks_proclaim(mine, t("me?")));
}

void a_leadership_is_guarded_like_a_lock(void) {
    ks_guard *leadership = ok(ks_campaign(client, t("e"), t("me"), NULL));
    check(ks_guard_check(leadership, &error) && ks_guard_state(leadership) == KS_STATE_ACTIVE && ks_guard_lease(leadership) != 0);
    ks_op put = {.kind = KS_OP_KIND_PUT, .keys = ks_key(t("data")), .value = t("mine")};
    ok(ks_guard_txn(leadership, OPTIONS(ks_txn, .then = &put, .then_len = 1)));
    ks_bytes *key = keep(ks_guard_key(leadership, &error));
    check(strncmp(key->data, "e/", 2) == 0);
    ok(ks_delete(other, ks_key(*key), NULL));
    fails(KS_ERROR_KIND_LOCK_LOST, ks_guard_txn(leadership, OPTIONS(ks_txn, .then = &put, .then_len = 1)));
    check(number(ok(ks_guard_lost(leadership))) == KS_LOSS_REVOKED);
}

void a_candidate_whose_lease_ends_never_leads(void) {
    ok(ks_lock(other, t("x"), NULL));
    ks_session *session = ok(ks_session_open(client, 6000));
    struct heard heard = {0};
    check(ks_start(ks_lock(client, t("x"), OPTIONS(ks_lock_options, .session = session)), hear, &heard, &error));
    while (keys_below("x/") < 2) {
    }
    ok(ks_lease_revoke(other, ks_session_lease(session)));
    check(was_heard(&heard, LIMIT_MS) && heard.result == NULL);
    check(heard.error->kind == KS_ERROR_KIND_LEASE_NOT_FOUND || heard.error->kind == KS_ERROR_KIND_LOCK_LOST);
}

/* The only job. NULL unless its last run has this state. */
static const ks_job_status *job(ks_job_state state) {
    ks_jobs *jobs = ok(ks_job_list(other, t("rep")));
    check(jobs->len == 1 && same(jobs->jobs->name, "report"));
    return jobs->jobs->state == (int)state ? jobs->jobs : NULL;
}

void a_job_runs_once_in_a_period(void) {
    const int64_t hour = 3600 * 1000;
    ks_job_run *run = ok(ks_job_start(client, t("report"), hour, false));
    check(run != NULL && ok(ks_job_start(other, t("report"), hour, true)) == NULL);
    const ks_job_status *status = job(KS_JOB_STATE_RUNNING);
    check(status->process.pid == (uint32_t)getpid() && status->every_ms == hour && status->exit_code == -1 && status->took_ms == -1);
    ok(ks_job_finish(run, 3, t("42 rows")));
    status = job(KS_JOB_STATE_FINISHED);
    check(status->exit_code == 3 && status->took_ms >= 0 && same(status->output, "42 rows"));
    /* Only with `retry` does a failed job run again in its period. */
    check(ok(ks_job_start(other, t("report"), hour, false)) == NULL);
    run = ok(ks_job_start(other, t("report"), hour, true));
    /* Without a result it has died. */
    check(run != NULL && ks_free(run));
    while (job(KS_JOB_STATE_DIED) == NULL) {
    }
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_job_finish(run, 0, t("")));
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_job_start(client, t("report"), 0, false));
}

void each_tick_of_a_job_runs_once(void) {
    const int64_t hour = 3600 * 1000, noon = 1767614400000;
    const ks_tick late = {.size = sizeof late, .offset_ms = hour / 2, .fired_ms = noon + hour};
    ks_tick exact = {.size = sizeof exact, .scheduled_ms = noon + hour / 2};
    ks_job_run *run = ok(ks_job_start_tick(client, t("report"), hour, false, &late));
    check(run != NULL && ok(ks_job_start_tick(other, t("report"), hour, false, &exact)) == NULL);
    check(ks_job_run_tick(run) == exact.scheduled_ms / 1000);
    ok(ks_job_finish(run, 0, t("")));
    check(ok(ks_job_start_tick(other, t("report"), hour, false, NULL)) != NULL);
    exact.offset_ms = 1000;
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_job_start_tick(client, t("report"), hour, false, &exact));
}

void a_cron_job_records_the_times_that_it_skips(void) {
    const int64_t day = 86400, first = 1767578400; /* 03:00 in Berlin */
    ks_tick tick = {.size = sizeof tick, .fired_ms = (first + 70) * 1000};
    const ks_job_options *nightly = OPTIONS(ks_job_options, .cron = "0 3 * * *", .zone = "Europe/Berlin", .tick = &tick, .ttl_ms = 30000);
    ok(ks_job_finish(ok(ks_job_start_with(client, t("report"), nightly)), 0, t("")));
    check(ok(ks_job_start_with(other, t("report"), nightly)) == NULL);
    tick.fired_ms += 2 * day * 1000;
    check(ok(ks_job_start_with(other, t("report"), nightly)) != NULL);
    const ks_job_details *listed = ok(ks_job_list_details(client, t("")));
    check(listed->len == 1 && listed->jobs[0].skipped_len == 1 && listed->jobs[0].skipped[0] == first + day);
    check(listed->jobs[0].cron.len > 0 && listed->jobs[0].status.every_ms == day * 1000);
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_job_start_with(client, t("report"), OPTIONS(ks_job_options, .cron = "0 24 * * *")));
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_job_start_with(client, t("report"), NULL));
}

void a_holder_is_told_when_its_key_is_deleted(void) {
    ks_guard *lock = ok(ks_lock(client, t("x"), NULL)), *leadership = ok(ks_campaign(client, t("e"), t("me"), NULL));
    ok(ks_delete(other, ks_prefix(t("")), NULL));
    check(number(ok(ks_guard_lost(lock))) == KS_LOSS_REVOKED && ks_guard_state(lock) == KS_STATE_LOST);
    check(number(ok(ks_guard_lost(leadership))) == KS_LOSS_REVOKED);
}

void a_run_is_told_when_it_is_lost(void) {
    ks_job_run *run = ok(ks_job_start(client, t("report"), 3600 * 1000, false));
    check(ks_job_run_state(run) != KS_STATE_LOST);
    ok(ks_delete(other, ks_key(t("__jobs/report")), NULL));
    check(number(ok(ks_job_run_lost(run))) == KS_LOSS_REVOKED && ks_job_run_state(run) == KS_STATE_LOST);
    /* A call that waits for the loss does not keep a freed run alive. */
    run = ok(ks_job_start(client, t("report"), 3600 * 1000, false));
    struct heard heard = {0};
    check(ks_start(ks_job_run_lost(run), hear, &heard, &error) && ks_free(run) && was_heard(&heard, LIMIT_MS));
    while (job(KS_JOB_STATE_DIED) == NULL) {
    }
}

void an_outage_does_not_read_as_busy(void) {
    ks_server *server = own_server();
    ks_client *here = connect_to(server);
    check(ks_server_kill(server, &error));
    fails(KS_ERROR_KIND_UNAVAILABLE, ks_lock(here, t("x"), OPTIONS(ks_lock_options, .timeout_ms = 50)));
}
