/* The library inside another program: daemons, exit handlers, cancelled threads, small stacks, signals, logs, zeros and NULL. */
#include "test.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

static ks_server *server;
static char endpoint[128];
static ks_client *client;

/* After some requests a thread sends the next ones itself. */
static void read_often(ks_client *reader) {
    for (int each = 0; each < 150; each++) {
        ks_error *failed = NULL;
        ks_free(ks_wait_get(reader, t("k"), LIMIT_MS, &failed));
        check(failed == NULL);
    }
}

static void in_child(void work(void)) {
    pid_t child = fork();
    if (child == 0) {
        work();
        exit(0);
    }
    int status;
    check(waitpid(child, &status, 0) == child && status == 0);
}

static void connect_among_files(void) {
    closefrom(3);
    while (open("/dev/null", O_RDONLY) < 100) {
    }
    read_often(connect_below(endpoint, ""));
}

static void connect_among_sockets(void) {
    enum { SOCKETS = 100 };
    int sockets[SOCKETS];
    char byte = 0;
    closefrom(3);
    for (int each = 0; each < SOCKETS; each += 2) {
        check(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, &sockets[each]) == 0);
        check(write(sockets[each], &byte, 1) == 1 && write(sockets[each + 1], &byte, 1) == 1);
    }
    read_often(connect_below(endpoint, ""));
    for (int each = 0; each < SOCKETS; each++) {
        check(read(sockets[each], &byte, 1) == 1);
    }
}

static void a_daemon_may_reuse_every_descriptor_of_its_parent(void) {
    in_child(connect_among_files);
    in_child(connect_among_sockets);
}

static ks_guard *held_at_exit;

static void say_goodbye(void) {
    if (!ks_succeeds(ks_put(client, t("plain"), t("written"), NULL), LIMIT_MS, NULL) ||
        !ks_succeeds(ks_guard_put(held_at_exit, t("guarded"), t("written"), NULL), LIMIT_MS, NULL)) {
        _exit(3);
    }
}

static void exit_with_a_handler(void) {
    check(atexit(say_goodbye) == 0);
    client = connect_below(endpoint, "");
    held_at_exit = ok(ks_lock(client, t("exit"), OPTIONS(ks_lock_options, .ttl_ms = 600000)));
    read_often(client);
}

static void an_exit_handler_writes_and_its_lock_is_released_afterwards(void) {
    in_child(exit_with_a_handler);
    check(ok(ks_get(client, t("plain"))) != NULL && ok(ks_get(client, t("guarded"))) != NULL);
    ok(ks_lock(client, t("exit"), NULL));
}

static void revision_zero_means_that_the_key_is_missing(void) {
    ks_put_result *first = ok(ks_put_if(client, t("owner"), t("first"), 0, NULL));
    fails(KS_ERROR_KIND_COMPARE_FAILED, ks_put_if(client, t("owner"), t("second"), 0, NULL));
    fails(KS_ERROR_KIND_COMPARE_FAILED, ks_delete_if(client, ks_key(t("owner")), 0, NULL));
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_put_if(client, t("owner"), t("second"), 0, OPTIONS(ks_put_options, .if_mod_revision = 1)));
    ks_put_result *second = ok(ks_put_if(client, t("owner"), t("second"), first->header.revision, NULL));
    ks_delete_result *deleted = ok(ks_delete_if(client, ks_key(t("owner")), second->header.revision, NULL));
    check(deleted->deleted == 1);
}

static void a_missing_session_writes_no_permanent_key(void) {
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_put(client, t("lasts"), t(""), OPTIONS(ks_put_options, .lease = ks_session_lease(NULL))));
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_put(client, t("lasts"), t(""), OPTIONS(ks_put_options, .lease = ks_guard_lease(NULL))));
    check(ok(ks_get(client, t("lasts"))) == NULL);
}

static void null_does_not_stand_for_every_key(void) {
    ok(ks_put(client, t("kept"), t(""), NULL));
    ks_keys unset[] = {ks_prefix(t(NULL)), ks_from_key(t(NULL)), ks_between(t(NULL), t("z"))};
    for (size_t each = 0; each < sizeof unset / sizeof *unset; each++) {
        ks_op deletion = {.kind = KS_OP_KIND_DELETE, .keys = unset[each]};
        fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_delete(client, unset[each], NULL));
        fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_txn_run(client, OPTIONS(ks_txn, .then = &deletion, .then_len = 1)));
        fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_role_grant(client, "role", KS_ACCESS_READ, unset[each]));
    }
    check(ks_namespace(client, t(NULL), &error) == NULL && failed_with(KS_ERROR_KIND_INVALID_ARGUMENT));
    check(ok(ks_get(client, t("kept"))) != NULL);
}

static void a_wait_without_a_result_tells_its_own_success(void) {
    check(!ks_wait_unlock(NULL, LIMIT_MS, &error));
    ks_error *first = error;
    check(!ks_wait_unlock(NULL, LIMIT_MS, &error) && ks_wait_barrier_wait(client, t("open"), LIMIT_MS, &error) && error == first);
    check(failed_with(KS_ERROR_KIND_INVALID_ARGUMENT));
}

static void a_wait_for_a_busy_lock_does_not_report_an_outage(void) {
    ks_guard *held = ok(ks_lock(connect_below(endpoint, ""), t("busy"), OPTIONS(ks_lock_options, .ttl_ms = 600000)));
    check(ks_wait_lock(client, t("busy"), NULL, 100, &error) == NULL && failed_with(KS_ERROR_KIND_DEADLINE_EXCEEDED));
    check(strstr(failure->message, "\"busy\" was not acquired") != NULL && strstr(failure->message, "unknown") == NULL);

    ok(ks_unlock(held));
    ok(ks_lock(connect_below(endpoint, ""), t("busy"), NULL));
}

static long sleeps_of_this_thread(void) {
    struct rusage usage;
    check(getrusage(RUSAGE_THREAD, &usage) == 0);
    return usage.ru_nvcsw;
}

static void a_blocked_thread_sleeps(void) {
    ks_call *call = ks_dequeue(client, t("empty"), -1);
    long before = sleeps_of_this_thread();
    check(ks_wait(call, 1000, &error) == NULL);
    check(sleeps_of_this_thread() - before < 15 && failed_with(KS_ERROR_KIND_DEADLINE_EXCEEDED));
}

static atomic_int signals;

static void count_signal(int number) {
    (void)number;
    signals++;
}

static void a_signal_does_not_end_a_wait(void) {
    check(sigaction(SIGALRM, &(struct sigaction){.sa_handler = count_signal}, NULL) == 0);
    ualarm(1000, 1000);
    while (signals < 20) {
        check(ks_wait(ks_dequeue(client, t("empty"), -1), 100, &error) == NULL && failed_with(KS_ERROR_KIND_DEADLINE_EXCEEDED));
        read_often(client);
    }
    ualarm(0, 0);
}

static void *read_while_cancelled(void *finished) {
    check(pthread_cancel(pthread_self()) == 0);
    read_often(client);
    ks_watcher *watcher = ok(ks_watch(client, ks_key(t("k")), NULL));
    check(ks_watch_cancel(watcher) && ks_server_pid(server) != 0);
    *(bool *)finished = true;
    pthread_testcancel();
    return NULL;
}

static void a_thread_is_cancelled_only_outside_the_library(void) {
    pthread_t thread;
    bool finished = false;
    void *result;
    check(pthread_create(&thread, NULL, read_while_cancelled, &finished) == 0 && pthread_join(thread, &result) == 0);
    check(result == PTHREAD_CANCELED && finished);
}

static void *work_on_a_small_stack(void *url) {
    ks_client *here = connect_below(url, "");
    read_often(here);
    ks_op put = {.kind = KS_OP_KIND_PUT, .keys = ks_key(t("k"))};
    ks_txn txn = {.size = sizeof txn, .then = &put, .then_len = 1};
    ok(ks_txn_run(here, &txn));
    ok(ks_guard_txn(ok(ks_lock(here, t("stack"), NULL)), &txn));
    return NULL;
}

/* With TLS, whose handshake needs the most. */
static void the_stack_that_the_header_names_is_enough(void) {
    char url[64], listen[96];
    snprintf(url, sizeof url, "https://127.0.0.1:%d", free_port());
    snprintf(listen, sizeof listen, "--listen-client-urls=%s", url);
    const char *arguments[] = {listen, "--auto-tls"};
    check(keep(ks_server_start(OPTIONS(ks_server_options, .arguments = arguments, .arguments_len = 2), &error)) != NULL);
    pthread_attr_t small;
    pthread_t thread;
    check(pthread_attr_init(&small) == 0 && pthread_attr_setstacksize(&small, 256 << 10) == 0);
    check(pthread_create(&thread, &small, work_on_a_small_stack, url) == 0 && pthread_join(thread, NULL) == 0);
}

static atomic_int records;

static void count_record(void *most, ks_log_level level, const char *message) {
    check(level <= *(ks_log_level *)most);
    records += strstr(message, endpoint + strlen("http://")) != NULL;
}

static void connect_and_expect_a_record(void) {
    records = 0;
    connect_below(endpoint, "");
    for (double end = seconds() + 60; records == 0; poll(NULL, 0, 1)) {
        check(seconds() < end);
    }
}

static void make_mistakes(void) {
    int ends[2], terminal = dup(STDERR_FILENO);
    check(pipe(ends) == 0 && dup2(ends[1], STDERR_FILENO) >= 0);
    ks_client *own = connect_below(endpoint, "");
    ok(ks_register(own, t("mistaken"), "0.0.0.0:80", NULL, 0));
    ok(ks_register(own, t("mistaken"), "0.0.0.0:80", NULL, 0));
    check(ks_set_log(NULL, NULL, 0, &error));
    ks_log_mistake("this is not printed");

    struct pollfd printed = {.fd = ends[0], .events = POLLIN};
    int ready = poll(&printed, 1, LIMIT_MS);
    dup2(terminal, STDERR_FILENO);
    char text[1024] = "";
    check(ready == 1 && read(ends[0], text, sizeof text - 1) > 0);
    check(strstr(text, "0.0.0.0:80") != NULL && strchr(text, '\n')[1] == 0);
}

static void a_mistake_reaches_stderr_once_until_logging_is_configured(void) { in_child(make_mistakes); }

static void the_log_callback_hears_of_connections_also_in_a_child(void) {
    static ks_log_level debug = KS_LOG_LEVEL_DEBUG, errors = KS_LOG_LEVEL_ERROR;
    check(!ks_set_log(count_record, &debug, 99, &error) && failed_with(KS_ERROR_KIND_INVALID_ARGUMENT));
    check(ks_set_log(count_record, &debug, debug, &error));
    connect_and_expect_a_record();
    in_child(connect_and_expect_a_record);
    check(ks_set_log(count_record, &errors, errors, &error));
    read_often(connect_below(endpoint, ""));
    check(ks_set_log(NULL, NULL, 0, &error));
}

int main(void) {
    check(strcmp(ks_version(), KS_VERSION) == 0 && atoi(KS_VERSION) == KS_VERSION_MAJOR);
    server = ks_server_start(NULL, &error);
    check(server != NULL);
    snprintf(endpoint, sizeof endpoint, "%s", ((ks_bytes *)keep(ks_server_endpoint(server, &error)))->data);
    client = connect_below(endpoint, "");
    RUN_TEST(a_daemon_may_reuse_every_descriptor_of_its_parent);
    RUN_TEST(an_exit_handler_writes_and_its_lock_is_released_afterwards);
    RUN_TEST(revision_zero_means_that_the_key_is_missing);
    RUN_TEST(a_missing_session_writes_no_permanent_key);
    RUN_TEST(null_does_not_stand_for_every_key);
    RUN_TEST(a_wait_without_a_result_tells_its_own_success);
    RUN_TEST(a_wait_for_a_busy_lock_does_not_report_an_outage);
    RUN_TEST(a_blocked_thread_sleeps);
    RUN_TEST(a_signal_does_not_end_a_wait);
    RUN_TEST(a_thread_is_cancelled_only_outside_the_library);
    RUN_TEST(the_stack_that_the_header_names_is_enough);
    RUN_TEST(a_mistake_reaches_stderr_once_until_logging_is_configured);
    RUN_TEST(the_log_callback_hears_of_connections_also_in_a_child);
    free_all();
    ks_free(server);
}
