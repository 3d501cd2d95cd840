/* What happens at once: calls that are cancelled while they end, servers that go away, and thousands of objects. */
#include "test.h"

#include <dirent.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <unistd.h>

static ks_client *client;

/* A call, which one thread starts and another cancels. */
struct flight {
    ks_call *call;
    atomic_int callbacks;
};

static void land(void *user, void *result, ks_error *failed) {
    struct flight *flight = user;
    flight->callbacks++;
    ks_free(result);
    ks_free(failed);
}

enum { THREADS = 4, FLIGHTS = 1000 };

/* Cancels calls at every point of their way. Afterwards a callback has run, or never will: its memory can be freed. */
static void *start_and_cancel(void *number) {
    unsigned pause = (unsigned)(uintptr_t)number;
    int cancelled = 0;
    for (int round = 0; round < FLIGHTS; round++) {
        struct flight *flight = calloc(1, sizeof *flight);
        flight->call = ks_get(client, ks_text("k"));
        check(ks_start(flight->call, land, flight, NULL));
        for (unsigned spin = pause = (pause * 5 + 1) % 4096; spin > 0; spin--) {
            atomic_thread_fence(memory_order_seq_cst);
        }
        if (round % 3 == 0) {
            poll(NULL, 0, 1);
        }
        /* On a busy machine no call may end by itself so soon. */
        while (round == 0 && flight->callbacks == 0) {
            poll(NULL, 0, 1);
        }
        bool never = ks_cancel(flight->call);
        check(flight->callbacks == (never ? 0 : 1));
        cancelled += never;
        free(flight);
    }
    return (void *)(uintptr_t)cancelled;
}

static void a_cancelled_call_has_no_callback_and_every_other_has_one(void) {
    pthread_t threads[THREADS];
    for (uintptr_t each = 0; each < THREADS; each++) {
        check(pthread_create(&threads[each], NULL, start_and_cancel, (void *)(each * 999)) == 0);
    }
    uintptr_t cancelled = 0;
    for (int each = 0; each < THREADS; each++) {
        void *count;
        check(pthread_join(threads[each], &count) == 0);
        cancelled += (uintptr_t)count;
    }
    /* Both happened, or the test shows nothing. */
    check(cancelled > 0 && cancelled < THREADS * FLIGHTS);
}

/* Cancels the wait of the main thread. */
static void *cancel(void *call) {
    poll(NULL, 0, 50);
    return (void *)(uintptr_t)ks_cancel(call);
}

static void a_wait_can_be_cancelled_by_another_thread(void) {
    ks_call *call = ks_barrier_wait(client, ks_text("closed"));
    ok(ks_barrier_hold(client, ks_text("closed")));
    pthread_t thread;
    void *cancelled;
    check(pthread_create(&thread, NULL, cancel, call) == 0);
    fails(KS_ERROR_KIND_INTERRUPTED, call);
    check(pthread_join(thread, &cancelled) == 0 && cancelled != NULL);
    ok(ks_barrier_release(client, ks_text("closed")));
}

static void *kill_soon(void *member) {
    poll(NULL, 0, 100);
    check(kill(*(pid_t *)member, SIGKILL) == 0);
    return NULL;
}

/* The library writes to connections that the server has closed. This process does not ignore SIGPIPE, which would end it. */
static void lose_server(const char *url) {
    char listen[160];
    snprintf(listen, sizeof listen, "--listen-client-urls=%s", url);
    const char *arguments[] = {listen, "--auto-tls"};
    size_t count = strstr(url, "https:") == url ? 2 : 1;
    ks_server *server =
        keep(ks_server_start(OPTIONS(ks_server_options, .arguments = arguments, .arguments_len = count), &error));
    check(server != NULL);
    static char large[1000000];
    ks_client *here = connect_below(url, "");
    ks_client *hasty = keep(ks_with_options(here, OPTIONS(ks_call_options, .deadline_ms = 1000), &error));
    for (int round = 0; round < 3; round++) {
        /* After some calls the thread sends the next ones itself. */
        for (int each = 0; each < 150; each++) {
            ok(ks_get(here, t("k")));
        }
        /* The server reads nothing, so this thread still has bytes to write when the server is killed. */
        pthread_t killer;
        pid_t member = (pid_t)ks_server_pid(server);
        pause_child(member);
        check(pthread_create(&killer, NULL, kill_soon, &member) == 0);
        check(ks_wait(ks_put(hasty, t("k"), (ks_bytes){large, sizeof large}, NULL), LIMIT_MS, &error) == NULL);
        check(keep(error) != NULL && pthread_join(killer, NULL) == 0);
        error = NULL;
        check(ks_server_restart(server, &error));
    }
}

static void a_server_that_goes_away_gives_an_error(void) {
    char url[64];
    snprintf(url, sizeof url, "http://127.0.0.1:%d", free_port());
    lose_server(url);
    snprintf(url, sizeof url, "https://127.0.0.1:%d", free_port());
    lose_server(url);
    snprintf(url, sizeof url, "unix:///tmp/keystead-c-%d", (int)getpid());
    lose_server(url);
    unlink(url + strlen("unix://"));
}

static size_t entries(const char *directory) {
    DIR *opened = opendir(directory);
    size_t count = 0;
    while (readdir(opened) != NULL) {
        count++;
    }
    closedir(opened);
    return count;
}

enum { AT_ONCE = 100 };

/* Runs calls at once and waits for their results. */
static void all(ks_call *call(size_t each), void **results) {
    ks_queue *queue = ks_queue_new(&error);
    for (size_t each = 0; each < AT_ONCE; each++) {
        check(ks_submit(call(each), queue, each, &error));
    }
    struct pollfd readable = {.fd = ks_queue_descriptor(queue), .events = POLLIN};
    ks_completion done;
    for (size_t ended = 0; ended < AT_ONCE;) {
        check(poll(&readable, 1, LIMIT_MS) == 1);
        for (; ks_queue_next(queue, &done); ended++) {
            error = done.error;
            check(error == NULL);
            results[done.token] = done.result;
        }
    }
    ks_free(queue);
}

static char endpoint[128];
static void *clients[AT_ONCE], *watchers[AT_ONCE], *guards[AT_ONCE];

static ks_call *connect_one(size_t each) {
    (void)each;
    return ks_connect(endpoint, OPTIONS(ks_connect_options, .deadline_ms = LIMIT_MS, .dial_timeout_ms = LIMIT_MS));
}

static ks_call *watch_one(size_t each) {
    return ks_watch(clients[each], ks_key(ks_text("k")), NULL);
}

static ks_call *lock_one(size_t each) {
    char name[32];
    snprintf(name, sizeof name, "lock/%zu", each);
    return ks_lock(clients[each], ks_text(name), NULL);
}

static void thousands_of_objects_leave_nothing(void) {
    const int clients_in_all = getenv("KEYSTEAD_TEST_LONG") == NULL ? 700 : 10000;
    size_t threads = entries("/proc/self/task"), descriptors = entries("/proc/self/fd");
    for (int opened = 0; opened < clients_in_all; opened += AT_ONCE) {
        all(connect_one, clients);
        all(watch_one, watchers);
        all(lock_one, guards);
        for (size_t each = 0; each < AT_ONCE; each++) {
            check(ks_free(guards[each]) && ks_free(watchers[each]) && ks_free(clients[each]));
        }
    }
    /* Locks are released and connections closed in the background. */
    for (double end = seconds() + 60; entries("/proc/self/fd") > descriptors || entries("/proc/self/task") > threads; poll(NULL, 0, 10)) {
        check(seconds() < end);
    }
    /* A handle has the number of its place in a table, whose places are used again. */
    ks_queue *next = keep(ks_queue_new(&error));
    check((uintptr_t)next >> 32 < 10 * AT_ONCE);
}

int main(void) {
    ks_server *server = ks_server_start(NULL, &error);
    check(server != NULL);
    snprintf(endpoint, sizeof endpoint, "%s", ((ks_bytes *)keep(ks_server_endpoint(server, &error)))->data);
    client = connect_below(endpoint, "");
    RUN_TEST(a_cancelled_call_has_no_callback_and_every_other_has_one);
    RUN_TEST(a_wait_can_be_cancelled_by_another_thread);
    RUN_TEST(thousands_of_objects_leave_nothing);
    RUN_TEST(a_server_that_goes_away_gives_an_error);
    free_all();
    ks_free(server);
}
