/* Clients, and what forks, pauses and exits do to them. */
#include "scenarios.h"

#include <dirent.h>
#include <malloc.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

void a_client_connects_to_whoever_answers(void) {
    ks_texts *known = keep(ks_endpoints(client, &error));
    char both[512];
    snprintf(both, sizeof both, "http://127.0.0.1:1,%s", known->texts[0]);
    ks_client *here = ok(ks_connect(both, OPTIONS(ks_connect_options, .deadline_ms = 30000)));
    known = keep(ks_endpoints(here, &error));
    check(known->len == 2 && strcmp(known->texts[0], "http://127.0.0.1:1") == 0);
    for (int round = 0; round < 4; round++) {
        check(ok(ks_get(here, t("nothing"))) == NULL);
    }
    ks_connection_status *status = keep(ks_client_status(here, &error));
    check(status->connected && status->cause[0] == 0 && strcmp(status->endpoint, known->texts[1]) == 0);
    check(status->since > 0 && status->calls == 4 && status->failures == 0 && status->lost_sessions == 0);
    ok(ks_ready(here, 30000));
    ks_texts *synced = ok(ks_sync_endpoints(here));
    check(synced->len == 1);
    ks_client *there = ok(ks_at(here, synced->texts[0]));
    check(ok(ks_get(there, t("nothing"))) == NULL);
}

void a_session_dials_a_second_endpoint_unless_the_spare_is_turned_off(void) {
    /* A session is 2 to 4 s old at its first spare. */
    enum { FIRST_SPARE_MS = 4500 };
    ks_texts *known = keep(ks_endpoints(client, &error));
    for (int is_off = 0; is_off < 2; is_off++) {
        struct pollfd second = {.fd = socket(AF_INET, SOCK_STREAM, 0), .events = POLLIN};
        struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        socklen_t size = sizeof address;
        check(bind(second.fd, (void *)&address, size) == 0 && getsockname(second.fd, (void *)&address, &size) == 0);
        char both[512];
        snprintf(both, sizeof both, "%s,127.0.0.1:%d", known->texts[0], ntohs(address.sin_port));
        ks_client *here = ok(ks_connect(both, OPTIONS(ks_connect_options, .deadline_ms = LIMIT_MS, .no_spare_connection = is_off)));
        ok(ks_session_open(here, 10000));
        /* Until now the port has refused connections, so the client uses the member. */
        check(listen(second.fd, 1) == 0 && poll(&second, 1, is_off ? FIRST_SPARE_MS : LIMIT_MS) == !is_off);
        ok(ks_close(here));
        check(close(second.fd) == 0);
    }
}

void a_profile_supplies_what_is_not_given(void) {
    ks_bytes *url = keep(ks_server_endpoint(own_server(), &error));
    char folder[] = "/tmp/keystead-c-XXXXXX", file[64];
    check(mkdtemp(folder) != NULL);
    const ks_connect_options *options = OPTIONS(ks_connect_options, .profile = folder, .deadline_ms = LIMIT_MS);
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_connect("", options));
    check(strstr(failure->message, "cannot use the profile") != NULL);

    snprintf(file, sizeof file, "%s/endpoints", folder);
    FILE *opened = fopen(file, "w");
    check(opened != NULL && fputs(url->data, opened) >= 0 && fclose(opened) == 0);
    const char *missing[] = {NULL, ""};
    for (size_t each = 0; each < 2; each++) {
        ks_texts *known = keep(ks_endpoints(ok(ks_connect(missing[each], options)), &error));
        check(known->len == 1 && same(*url, known->texts[0]));
    }
    check(unlink(file) == 0 && rmdir(folder) == 0);
}

static volatile sig_atomic_t running;

static void stop(int number) {
    (void)number;
    running = 0;
}

static int64_t candidates(void) {
    return ((ks_range_result *)ok(ks_range(other, ks_prefix(t("e/")), NULL)))->count;
}

void a_signal_handler_ends_a_wait(void) {
    running = 1;
    check(keep(ks_wait_while(ks_campaign(other, t("e"), t("first"), NULL), &running, LIMIT_MS, &error)) != NULL);
    check(keep(ks_wait_while(ks_campaign(client, t("e"), t("late"), NULL), &running, 100, &error)) == NULL);
    check(failed_with(KS_ERROR_KIND_DEADLINE_EXCEEDED));

    check(signal(SIGALRM, stop) != SIG_ERR);
    alarm(1);
    check(keep(ks_wait_while(ks_campaign(client, t("e"), t("second"), NULL), &running, -1, &error)) == NULL);
    check(failed_with(KS_ERROR_KIND_INTERRUPTED) && signal(SIGALRM, SIG_DFL) != SIG_ERR);
    for (double end = seconds() + 60; candidates() > 1; poll(NULL, 0, 10)) {
        check(seconds() < end);
    }

    check(keep(ks_wait_while(ks_put(client, t("k"), t("v"), NULL), &running, -1, &error)) == NULL);
    check(failed_with(KS_ERROR_KIND_INTERRUPTED) && failure->outcome == KS_OUTCOME_NOT_APPLIED);
    check(ok(ks_get(client, t("k"))) == NULL);
}

void a_deadline_ends_a_call_to_a_member_that_hangs(void) {
    ks_server *server = own_server();
    ks_client *here = connect_to(server);
    ok(ks_put(here, t("k"), t("v"), NULL));
    ks_client *hasty = keep(ks_with_options(here, OPTIONS(ks_call_options, .deadline_ms = 300), &error));
    pid_t member = (pid_t)ks_server_pid(server);
    pause_child(member);
    fails(KS_ERROR_KIND_DEADLINE_EXCEEDED, ks_put(hasty, t("k"), t("w"), NULL));
    check(failure->outcome == KS_OUTCOME_UNKNOWN && !failure->retryable);
    check(kill(member, SIGCONT) == 0 && ok(ks_get(here, t("k"))) != NULL);
}

void a_closed_client_says_so(void) {
    ks_texts *endpoints = keep(ks_endpoints(client, &error));
    ks_client *here = connect_below(endpoints->texts[0], prefix);
    ks_client *view = keep(ks_namespace(here, t("view/"), &error));
    check(!ks_is_closed(here));
    ok(ks_close(here));
    ok(ks_close(here));
    check(ks_is_closed(here) && ks_is_closed(view));
    fails(KS_ERROR_KIND_CLOSED, ks_get(view, t("k")));
    fails(KS_ERROR_KIND_CLOSED, ks_lock(here, t("k"), NULL));
}

/* Waits for the end of a child, which must be an exit with 0. */
static void reap(pid_t child) {
    int status;
    check(waitpid(child, &status, 0) == child && status == 0);
}

void a_holder_that_is_frozen_is_told_before_it_writes(void) {
    ks_texts *endpoints = keep(ks_endpoints(client, &error));
    int held[2], go_on[2];
    char byte = 0;
    check(pipe(held) == 0 && pipe(go_on) == 0);
    pid_t child = fork();
    if (child == 0) {
        ks_client *here = connect_below(endpoints->texts[0], prefix);
        ks_guard *guard = ok(ks_lock(here, t("x"), OPTIONS(ks_lock_options, .ttl_ms = 5000)));
        check(write(held[1], &byte, 1) == 1 && read(go_on[0], &byte, 1) == 1);
        check(ks_guard_state(guard) == KS_STATE_LOST && ks_guard_loss(guard) != KS_LOSS_NONE);
        fails(KS_ERROR_KIND_LOCK_LOST, ks_guard_put(guard, t("data"), t("stale"), NULL));
        _exit(0);
    }
    check(read(held[0], &byte, 1) == 1);
    pause_child(child);
    ks_guard *guard = ok(ks_lock(other, t("x"), NULL));
    ok(ks_guard_put(guard, t("data"), t("fresh"), NULL));
    check(write(go_on[1], &byte, 1) == 1 && kill(child, SIGCONT) == 0);
    reap(child);
    check(same(((ks_kv *)ok(ks_get(client, t("data"))))->value, "fresh"));
    close(held[0]), close(held[1]), close(go_on[0]), close(go_on[1]);
}

void a_child_has_a_client_of_its_own(void) {
    ks_texts *endpoints = keep(ks_endpoints(client, &error));
    ks_guard *guard = ok(ks_lock(client, t("x"), NULL));
    ks_session *session = ok(ks_session_open(client, 10000));
    ks_watcher *watcher = ok(ks_watch(client, ks_key(t("k")), NULL));
    ks_call *prepared = ks_get(client, t("k"));
    pid_t child = fork();
    if (child == 0) {
        fails(KS_ERROR_KIND_FORKED, ks_get(client, t("k")));
        fails(KS_ERROR_KIND_FORKED, prepared);
        fails(KS_ERROR_KIND_FORKED, ks_watch_next(watcher, 1));
        fails(KS_ERROR_KIND_FORKED, ks_unlock(guard));
        check(ks_guard_state(guard) == KS_STATE_LOST && ks_guard_loss(guard) == KS_LOSS_FORKED);
        check(ks_session_state(session) == KS_STATE_LOST && ks_session_loss(session) == KS_LOSS_FORKED);
        /* Freeing the parent's handles in the child releases nothing. */
        check(!ks_free(guard) && !ks_free(session) && !ks_free(watcher) && !ks_free(endpoints));
        ks_client *here = connect_below(endpoints->texts[0], prefix);
        check(ok(ks_try_lock(here, t("x"), NULL)) == NULL);
        ks_guard *own = ok(ks_lock(here, t("y"), NULL));
        ok(ks_guard_put(own, t("k"), t("of the child"), NULL));
        exit(0);
    }
    reap(child);
    ks_notices *notices = ok(ks_watch_next(watcher, 1));
    check(same(notices->notices[0].events[0].kv.value, "of the child"));
    check(ks_guard_check(guard, &error) && ks_session_state(session) == KS_STATE_ACTIVE && ok(prepared) != NULL);
    /* The child's exit released its lock. */
    check(ok(ks_try_lock(client, t("y"), NULL)) != NULL);
}

/* A callback that must not run, because its program has left `main`. */
static void too_late(void *user, void *result, ks_error *failed) {
    (void)user, (void)result, (void)failed;
    _exit(2);
}

void an_exit_with_calls_under_way_is_clean(void) {
    ks_texts *endpoints = keep(ks_endpoints(client, &error));
    double began = seconds();
    pid_t child = fork();
    if (child == 0) {
        ks_client *here = connect_below(endpoints->texts[0], prefix);
        ks_client *nowhere = ok(ks_connect("http://127.0.0.1:1", OPTIONS(ks_connect_options, .lazy = true, .deadline_ms = LIMIT_MS)));
        ok(ks_lock(here, t("x"), OPTIONS(ks_lock_options, .ttl_ms = 600000)));
        ks_watcher *watcher = ok(ks_watch(here, ks_key(t("k")), NULL));
        for (int round = 0; round < 25; round++) {
            check(ks_start(ks_get(nowhere, t("k")), too_late, NULL, &error));
            check(ks_start(ks_watch_next(watcher, 1), too_late, NULL, &error));
            check(ks_start(ks_lock(here, t("x"), NULL), too_late, NULL, &error));
            check(ks_start(ks_dequeue(here, t("q"), -1), too_late, NULL, &error));
        }
        exit(0);
    }
    reap(child);
    check(seconds() - began < 30);
    check(ok(ks_lock(client, t("x"), NULL)) != NULL);
}

static int entries(const char *directory) {
    DIR *opened = opendir(directory);
    int count = 0;
    while (readdir(opened) != NULL) {
        count++;
    }
    closedir(opened);
    return count;
}

/* Opens and closes one of each object that does something. */
static void open_and_close(const char *endpoint) {
    ks_client *here = connect_below(endpoint, prefix);
    ks_watcher *watcher = ok(ks_watch(here, ks_prefix(t("w")), NULL));
    ks_session *session = ok(ks_session_open(here, 60000));
    ks_guard *guard = ok(ks_lock(here, t("x"), OPTIONS(ks_lock_options, .session = session)));
    ks_queue *queue = keep(ks_queue_new(&error));
    check(ks_submit(ks_watch_next(watcher, 1), queue, 0, &error) && ks_submit(ks_get(here, t("k")), queue, 1, &error));
    ok(ks_unlock(guard));
    ok(ks_session_close(session));
    ks_free(ks_get(here, t("never sent")));
    free_all();
}

void nothing_is_left_behind(void) {
    enum { WARM_UP = 10, ROUNDS = 40 };
    ks_texts *endpoints = keep(ks_endpoints(client, &error));
    char endpoint[256];
    snprintf(endpoint, sizeof endpoint, "%s", endpoints->texts[0]);
    int threads = 0, descriptors = 0;
    size_t memory = 0;
    for (int round = 0; round < WARM_UP + ROUNDS; round++) {
        if (round == WARM_UP) {
            threads = entries("/proc/self/task");
            descriptors = entries("/proc/self/fd");
            memory = mallinfo2().uordblks;
        }
        open_and_close(endpoint);
    }
    /* Connections are closed in the background. */
    for (double end = seconds() + 60; entries("/proc/self/fd") > descriptors; poll(NULL, 0, 10)) {
        check(seconds() < end);
    }
    check(entries("/proc/self/task") <= threads && mallinfo2().uordblks < memory + 100000);
}
