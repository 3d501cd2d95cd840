/* Calls every function with random arguments: NULL, freed handles, handles of another kind, huge lengths, unknown numbers, options of a wrong size.
 * Each must return or give an error, and never crash.
 *
 * Every short run has the same arguments; with KEYSTEAD_TEST_LONG there are more, from a new seed. KEYSTEAD_SEED repeats a run. */
#include "test.h"

#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static uint64_t seed = 1;

static uint64_t chance(uint64_t below) {
    seed ^= seed << 13;
    seed ^= seed >> 7;
    seed ^= seed << 17;
    return seed % below;
}

/* Handles of every kind, those that were freed, and numbers that never were handles. */
static void *handles[64];

/* Often a client, which most functions need. */
static void *any(void) {
    return chance(2) ? handles[0] : handles[chance(sizeof handles / sizeof *handles)];
}

static ks_bytes bytes(void) {
    static const ks_bytes all[] = {
        {"k", 1}, {"a/b", 3}, {"\0\xff", 2}, {"", 0}, {NULL, 0}, {NULL, 7}, {"k", SIZE_MAX}, {"k", (size_t)1 << 31},
    };
    return chance(4) > 0 ? all[chance(sizeof all / sizeof *all)] : ks_text(chance(2) ? "k" : NULL);
}

static int64_t integer(void) {
    static const int64_t all[] = {0, 1, 2, 3, 7, 1000, -1, INT32_MIN, INT32_MAX, INT64_MIN, INT64_MAX};
    return all[chance(sizeof all / sizeof *all)];
}

static int32_t small(void) {
    return (int32_t)integer();
}

static const char *text(void) {
    static const char *const all[] = {NULL, "", "k", "http://127.0.0.1:1", "\xff", "{}"};
    return all[chance(sizeof all / sizeof *all)];
}

static const char *const *texts(void) {
    static const char *const all[] = {"http://127.0.0.1:1", "", "\xff", NULL};
    return all;
}

/* Random calls delete keys and users, so an endpoint must not name a host. */
static const char *no_server(void) {
    static const char *const all[] = {NULL, "", "gopher://127.0.0.1:1", "http://127.0.0.1:1", "\xff", "http://["};
    return all[chance(sizeof all / sizeof *all)];
}

static ks_keys keys(void) {
    switch (chance(5)) {
    case 0: return ks_key(bytes());
    case 1: return ks_prefix(bytes());
    case 2: return ks_from_key(bytes());
    case 3: return ks_between(bytes(), bytes());
    default: return (ks_keys){.kind = small(), .key = bytes(), .end = bytes()};
    }
}

/* Options with a wrong size, with random bits, or none. They contain no pointer, because those must be valid. */
static void *options(size_t size) {
    static _Alignas(16) unsigned char all[8192];
    size_t sizes[] = {0, 1, sizeof(size_t), size / 2, size, size + 8, 4096, SIZE_MAX};
    memset(all, 0, sizeof all);
    *(size_t *)(void *)all = sizes[chance(sizeof sizes / sizeof *sizes)];
    return chance(4) > 0 ? all : NULL;
}
#define ANY(type) options(sizeof(type))

static ks_range_options *range_options(void) {
    static ks_range_options all;
    all = (ks_range_options){
        .size = sizeof all, .limit = integer(), .revision = integer(), .sort = small(), .descending = chance(2), .min_mod_revision = integer()};
    return chance(2) > 0 ? &all : ANY(ks_range_options);
}

static ks_watch_options *watch_options(void) {
    static ks_watch_options all;
    all = (ks_watch_options){
        .size = sizeof all, .start_revision = integer(), .state_first = chance(2), .on_gap = small(), .buffer_bytes = (size_t)integer()};
    return chance(2) > 0 ? &all : ANY(ks_watch_options);
}

static ks_lock_options *lock_options(void) {
    static ks_lock_options all;
    all = (ks_lock_options){.size = sizeof all, .timeout_ms = chance(3) > 0 ? 1 : integer(), .ttl_ms = integer(), .session = any()};
    return chance(2) > 0 ? &all : ANY(ks_lock_options);
}

static const char *pass_or_fail(void *user) {
    return user;
}

/* Its URL is never valid. */
static ks_check *any_check(void) {
    static ks_check all;
    all = (ks_check){.size = sizeof all, .url = chance(4) > 0 ? NULL : "\xff", .function = chance(4) > 0 ? pass_or_fail : NULL,
                     .user = chance(2) ? "\xff" : NULL, .interval_ms = integer(), .timeout_ms = integer(), .failure_threshold = integer()};
    return chance(4) > 0 ? &all : ANY(ks_check);
}

/* A transaction that may contain itself. */
static ks_txn *txn(void) {
    static ks_txn all;
    static ks_op ops[2];
    static ks_compare compare;
    for (int each = 0; each < 2; each++) {
        ops[each] = (ks_op){.kind = small(), .keys = keys(), .value = bytes(), .range_options = ANY(ks_range_options), .txn = chance(2) ? &all : NULL};
    }
    compare = (ks_compare){.keys = keys(), .field = small(), .relation = small(), .number = integer(), .value = bytes()};
    all = (ks_txn){.size = sizeof all, .when = &compare, .when_len = chance(2), .then = ops, .then_len = chance(3), .otherwise = chance(2) ? ops : NULL, .otherwise_len = chance(3)};
    return chance(4) > 0 ? &all : ANY(ks_txn);
}

/* Calls one of the functions that bindings/generate writes, unless `random_call` has it. */
static ks_call *forwarded_call(void);

static ks_call *random_call(void) {
    ks_registration_status status = {.registered = chance(2), .revision = integer(), .loss = small()};
    ks_service_endpoints no_endpoints = {.len = chance(2) ? 0 : SIZE_MAX};
    /* The default stands for more functions than all the cases. */
    switch (chance(91)) {
    case 0: return ks_connect(no_server(), ANY(ks_connect_options));
    case 1: return chance(50) > 0 ? NULL : ks_close(any());
    case 2: return ks_range(any(), keys(), range_options());
    case 3: return chance(2) ? ks_put(any(), bytes(), bytes(), ANY(ks_put_options)) : ks_put_if(any(), bytes(), bytes(), integer(), ANY(ks_put_options));
    case 4: return chance(2) ? ks_delete(any(), keys(), ANY(ks_delete_options)) : ks_delete_if(any(), keys(), integer(), ANY(ks_delete_options));
    case 5: return ks_txn_run(any(), txn());
    case 6: return ks_update_write(any(), bytes());
    case 7: return ks_watch(any(), keys(), watch_options());
    case 8: return ks_lock(any(), bytes(), lock_options());
    case 9: return ks_try_lock(any(), bytes(), lock_options());
    case 10: return ks_read_lock(any(), bytes(), lock_options());
    case 11: return ks_try_read_lock(any(), bytes(), lock_options());
    case 12: return ks_write_lock(any(), bytes(), lock_options());
    case 13: return ks_try_write_lock(any(), bytes(), lock_options());
    case 14: return ks_acquire(any(), bytes(), integer(), lock_options());
    case 15: return ks_try_acquire(any(), bytes(), integer(), lock_options());
    case 16: return ks_guard_put(any(), bytes(), bytes(), ANY(ks_put_options));
    case 17: return ks_guard_txn(any(), txn());
    case 18: return ks_campaign(any(), bytes(), bytes(), lock_options());
    case 19: return ks_dequeue(any(), bytes(), integer());
    case 20: return ks_register(any(), bytes(), text(), text(), integer());
    case 21: return ks_registration_changed(any(), chance(2) ? &status : NULL);
    case 22: return ks_resolve(any(), bytes());
    case 23: return ks_resolver_changed(any(), chance(2) ? &no_endpoints : NULL);
    case 24: return ks_cache_open(any(), keys(), (size_t)integer());
    case 25: return chance(50) > 0 ? NULL : ks_defragment(any());
    /* Only learners, because a voter that never starts would end the quorum. */
    case 26: return ks_member_add(any(), texts(), chance(2) ? 4 : SIZE_MAX, true);
    case 27: return chance(2) ? ks_user_grant_role(any(), text(), "k") : ks_user_revoke_role(any(), text(), NULL);
    case 28:
        if (chance(3) == 0) return chance(2) ? ks_job_start_with(any(), bytes(), ANY(ks_job_options)) : ks_job_list_details(any(), bytes());
        return chance(2) ? ks_job_start(any(), bytes(), integer(), chance(2)) : ks_job_start_tick(any(), bytes(), integer(), chance(2), ANY(ks_tick));
    case 29: return ks_register_checked(any(), bytes(), text(), text(), integer(), any_check());
    case 30: return ks_registration_state_changed(any(), small());
    case 31: return ks_resolve_with(any(), bytes(), ANY(ks_resolve_options));
    case 32: return chance(2) ? ks_claim(any(), bytes(), lock_options()) : ks_claim_limited(any(), bytes(), integer(), bytes(), lock_options());
    case 33: return ks_barrier_wait_for(any(), bytes(), integer());
    default: return forwarded_call();
    }
}

/* Takes a result of a queue, if it is one. */
static void *next_of(ks_queue *queue) {
    ks_completion completion = {0};
    ks_queue_next(queue, chance(4) > 0 ? &completion : NULL);
    ks_free(completion.error);
    return completion.result;
}

static void ignore_record(void *user, ks_log_level level, const char *message) {
    (void)user, (void)level, (void)message;
}

/* Calls a function that returns at once. */
static void *random_result(void) {
    ks_server_options no_program = {.size = chance(2) * sizeof no_program, .binary = "/nothing"};
    switch (chance(58)) {
    case 0: return ks_namespace(any(), bytes(), &error);
    case 1: return ks_with_options(any(), ANY(ks_call_options), &error);
    case 2: return ks_endpoints(any(), &error);
    case 3: return ks_is_closed(any()), NULL;
    case 4: return ks_set_threads(integer(), &error), NULL;
    case 5: return ks_scan(any(), keys(), ANY(ks_scan_options), &error);
    case 6: return ks_update_new(any(), bytes(), &error);
    case 7: return ks_update_current(any(), &error);
    case 8: return ks_stm_new(any(), small(), &error);
    case 9: return ks_stm_put(any(), bytes(), bytes(), integer(), &error), NULL;
    case 10: return ks_stm_delete(any(), bytes(), &error), NULL;
    case 11: return ks_watch_cancel(any()), NULL;
    case 12: return ks_watch_lag(any(), &error);
    case 13: return ks_session_lease(any()), NULL;
    case 14: return ks_session_ttl_ms(any()), NULL;
    case 15: return ks_session_remaining_ms(any()), NULL;
    case 16: return ks_session_state(any()), NULL;
    case 17: return ks_session_loss(any()), NULL;
    case 18: return ks_guard_fencing_token(any()), NULL;
    case 19: return ks_guard_key(any(), &error);
    case 20: return ks_guard_lease(any()), NULL;
    case 21: return ks_guard_state(any()), NULL;
    case 22: return ks_guard_loss(any()), NULL;
    case 23: return ks_guard_check(any(), &error), NULL;
    case 24: return ks_observe(any(), bytes(), &error);
    case 25: return ks_registration_key(any(), &error);
    case 26: return ks_registration_look(any(), &error);
    case 27: return ks_resolver_endpoints(any(), &error);
    case 28: return ks_resolver_pick(any(), chance(2), &error);
    case 29: return ks_resolver_close(any()), NULL;
    case 30: return ks_cache_get(any(), bytes(), &error);
    case 31: return ks_cache_range(any(), keys(), &error);
    case 32: return ks_cache_lag(any(), &error);
    case 33: return ks_cache_close(any()), NULL;
    case 34: return ks_cache_subscribe(any(), &error);
    case 35: return ks_subscription_cancel(any()), NULL;
    case 36: return ks_queue_new(&error);
    case 37: return ks_queue_descriptor(any()), NULL;
    case 38: return next_of(any());
    case 39: return ks_server_start(&no_program, &error);
    case 40: return ks_server_endpoint(any(), &error);
    case 41: return ks_server_pid(any()), NULL;
    case 42: return ks_server_stop(any(), &error), ks_server_kill(any(), &error), ks_server_restart(any(), &error), NULL;
    case 43: return ks_log_mistake(NULL), ks_set_log(chance(2) ? ignore_record : NULL, NULL, small(), &error), NULL;
    case 44: return ks_registration_state(any()), NULL;
    case 45: return ks_registration_failure(any(), &error);
    case 46: return ks_resolver_pick_weighted(any(), &error);
    case 47: return ks_resolver_report_failure(any(), text(), &error), NULL;
    case 48: return ks_job_run_state(any()), ks_job_run_tick(any()), NULL;
    case 49: return ks_claimed_deliveries(any()), chance(2) ? ks_claimed_item(any(), &error) : ks_claimed_id(any(), &error);
    case 50: return ks_resolver_check(any(), &error), NULL;
    case 51: return ks_cache_check(any(), &error), NULL;
    case 52: return ks_observer_close(any()), NULL;
    case 53: return ks_stm_is_outdated(any()), NULL;
    case 54: return ks_client_status(any(), &error);
    case 55: return ks_after_fork(any(), chance(2), &error);
    case 56: return ks_campaign_pause_ms(chance(2) ? &(ks_error){.kind = small()} : NULL, chance(2), chance(2)), NULL;
    default: return ks_cancel(any()), NULL;
    }
}

static void ignore(void *user, void *result, ks_error *failed) {
    (void)user;
    ks_free(result);
    ks_free(failed);
}

/* Runs a call in a random way, which may be wrong too. */
static void *run_somehow(ks_call *call) {
    error = NULL;
    switch (chance(9)) {
    case 0: return ks_start(call, chance(4) > 0 ? ignore : NULL, NULL, &error), call;
    case 1: return ks_submit(call, any(), 0, &error), call;
    case 2: return ks_cancel(call), call;
    case 3: return ks_free(call), call;
    case 4: return call;
    case 5: return ks_start_nonblocking(call, chance(4) > 0 ? ignore : NULL, NULL, &error), call;
    default: return ks_wait(call, (int64_t)chance(5), chance(2) ? &error : NULL);
    }
}

static void use_wrong_arguments(const char *endpoint, int rounds) {
    for (int round = 0; round < rounds; round++) {
        if (round % 100 == 0) {
            ks_free(handles[0]);
            handles[0] = ks_wait(ks_connect(endpoint, OPTIONS(ks_connect_options, .deadline_ms = 1000, .dial_timeout_ms = LIMIT_MS)), LIMIT_MS, &error);
            check(handles[0] != NULL);
            handles[1] = (void *)(uintptr_t)chance(UINT64_MAX);
        }
        error = NULL;
        void *made = chance(2) ? run_somehow(random_call()) : random_result();
        ks_free(error);
        /* What was made takes the place of something older, which is freed. Some is freed and used on. */
        void **place = &handles[1 + chance(sizeof handles / sizeof *handles - 1)];
        ks_free(*place);
        if (chance(4) > 0) {
            *place = made;
        } else {
            ks_free(made);
        }
    }
    error = NULL;
}

int main(void) {
    /* NULL stands for these endpoints. */
    check(setenv("ETCDCTL_ENDPOINTS", "http://127.0.0.1:1", 1) == 0 && unsetenv("ETCDCTL_DISCOVERY_SRV") == 0);
    bool is_long = getenv("KEYSTEAD_TEST_LONG") != NULL;
    const char *given = getenv("KEYSTEAD_SEED");
    seed = given != NULL ? strtoull(given, NULL, 10) : is_long ? (uint64_t)time(NULL) : 1;
    printf("libkeystead %s, KEYSTEAD_SEED=%llu\n", ks_version(), (unsigned long long)seed);
    fflush(stdout);

    ks_server *server = ks_server_start(NULL, &error);
    check(server != NULL);
    ks_bytes *url = ks_server_endpoint(server, &error);
    use_wrong_arguments(url->data, is_long ? 1000000 : 10000);

    /* A child has all these handles of its parent. */
    char endpoint[128];
    snprintf(endpoint, sizeof endpoint, "%s", url->data);
    pid_t child = fork();
    if (child == 0) {
        use_wrong_arguments(endpoint, 1000);
        exit(0);
    }
    int status;
    check(waitpid(child, &status, 0) == child && status == 0);
    use_wrong_arguments(endpoint, 1000);
    check(ks_server_pid(server) != 0);
    ks_free(url);
    ks_free(server);
}

// From here on, bindings/generate writes the code.

static ks_call *forwarded_call(void) {
    switch (chance(70)) {
    case 0: return ks_ready(any(), integer());
    case 1: return ks_at(any(), no_server());
    case 2: return ks_sync_endpoints(any());
    case 3: return ks_get(any(), bytes());
    case 4: return ks_compact(any(), integer(), chance(2));
    case 5: return ks_scan_next(any());
    case 6: return ks_update_read(any());
    case 7: return ks_stm_begin(any());
    case 8: return ks_stm_get(any(), bytes());
    case 9: return ks_stm_range(any(), keys());
    case 10: return ks_stm_commit(any());
    case 11: return ks_watch_next(any(), (size_t)integer());
    case 12: return ks_watch_request_progress(any());
    case 13: return ks_cache_sync(any());
    case 14: return ks_cache_reach(any(), integer());
    case 15: return ks_subscription_next(any(), (size_t)integer());
    case 16: return ks_lease_grant(any(), integer());
    case 17: return ks_lease_grant_with_id(any(), integer(), integer());
    case 18: return ks_lease_time_to_live(any(), integer(), chance(2));
    case 19: return ks_lease_list(any());
    case 20: return ks_lease_keep_alive(any(), integer());
    case 21: return ks_lease_revoke(any(), integer());
    case 22: return ks_session_open(any(), integer());
    case 23: return ks_session_lost(any());
    case 24: return ks_session_put(any(), bytes(), bytes());
    case 25: return ks_session_close(any());
    case 26: return ks_unlock(any());
    case 27: return ks_guard_lost(any());
    case 28: return ks_lock_list(any(), bytes());
    case 29: return ks_proclaim(any(), bytes());
    case 30: return ks_leader(any(), bytes());
    case 31: return ks_observe_next(any());
    case 32: return ks_job_finish(any(), small(), bytes());
    case 33: return ks_job_run_lost(any());
    case 34: return ks_job_list(any(), bytes());
    case 35: return ks_ack(any());
    case 36: return ks_retry(any(), integer());
    case 37: return ks_item_count(any(), bytes());
    case 38: return ks_enqueue(any(), bytes(), bytes());
    case 39: return ks_barrier_hold(any(), bytes());
    case 40: return ks_barrier_release(any(), bytes());
    case 41: return ks_barrier_wait(any(), bytes());
    case 42: return ks_withdraw(any());
    case 43: return ks_drain(any(), integer());
    case 44: return ks_resolver_sync(any());
    case 45: return ks_service_list(any(), bytes());
    case 46: return ks_member_status(any());
    case 47: return ks_hash(any(), integer());
    case 48: return ks_alarms(any());
    case 49: return ks_disarm(any(), (uint64_t)integer(), small());
    case 50: return ks_move_leader(any(), (uint64_t)integer());
    case 51: return ks_save_snapshot(any(), chance(2) ? "/" : NULL);
    case 52: return ks_member_list(any(), chance(2));
    case 53: return ks_member_update(any(), (uint64_t)integer(), chance(2) ? texts() : NULL, chance(2) ? chance(5) : SIZE_MAX);
    case 54: return ks_member_remove(any(), (uint64_t)integer());
    case 55: return ks_member_promote(any(), (uint64_t)integer());
    case 56: return ks_auth_enable(any());
    case 57: return ks_auth_disable(any());
    case 58: return ks_auth_status(any());
    case 59: return ks_user_add(any(), text(), text());
    case 60: return ks_user_delete(any(), text());
    case 61: return ks_user_roles(any(), text());
    case 62: return ks_user_list(any());
    case 63: return ks_user_change_password(any(), text(), text());
    case 64: return ks_role_add(any(), text());
    case 65: return ks_role_delete(any(), text());
    case 66: return ks_role_permissions(any(), text());
    case 67: return ks_role_list(any());
    case 68: return ks_role_grant(any(), text(), small(), keys());
    case 69: return ks_role_revoke(any(), text(), keys());
    default: return NULL;
    }
}
