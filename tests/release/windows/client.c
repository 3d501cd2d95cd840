/* What the C library does differently on Windows: the socket of a queue, what it refuses, and the exit. */
#include <winsock2.h>

#include "../../../examples/c/example.h"

#define check(condition) ((condition) ? (void)0 : (fprintf(stderr, "line %d: %s\n", __LINE__, #condition), _exit(1)))

static ks_client *client;
static ks_guard *guard;

static bool is_readable(ks_queue *queue, int within_ms) {
    WSAPOLLFD awaited = {.fd = (SOCKET)ks_queue_descriptor(queue), .events = POLLRDNORM};
    return WSAPoll(&awaited, 1, within_ms) == 1 && awaited.revents == POLLRDNORM;
}

static void a_queue_has_a_socket_that_is_readable_while_there_are_results(void) {
    ks_queue *queue = ks_queue_new(NULL);
    for (uint64_t token = 0; token < 100; token++) {
        check(ks_submit(ks_put(client, ks_text("k"), ks_text("v"), NULL), queue, token, NULL));
        check(is_readable(queue, 60000));
        ks_completion completion;
        check(ks_queue_next(queue, &completion) && completion.token == token && completion.error == NULL);
        ks_free(completion.result);
        check(!ks_queue_next(queue, &completion) && !is_readable(queue, 0));
    }
    ks_free(queue);
}

static void set_event(void *event, void *result, ks_error *error) {
    check(error == NULL);
    ks_free(result);
    SetEvent(event);
}

static void a_callback_gets_its_result(void) {
    HANDLE called = CreateEvent(NULL, TRUE, FALSE, NULL);
    check(ks_start(ks_get(client, ks_text("k")), set_event, called, NULL));
    check(WaitForSingleObject(called, 60000) == WAIT_OBJECT_0);
}

static void expect_error(ks_error **error, const char *words) {
    check(*error != NULL && strstr((*error)->message, words) != NULL);
    ks_free(*error);
    *error = NULL;
}

static void what_windows_lacks_is_refused(void) {
    ks_error *error = NULL;
    check(ks_server_start(NULL, &error) == NULL);
    expect_error(&error, "does not run on Windows");
    check(ks_wait_connect("unix:///run/keystead.sock", NULL, -1, &error) == NULL);
    expect_error(&error, "not supported on Windows");
    check(ks_wait(ks_save_snapshot(client, "\xff.db"), -1, &error) == NULL);
    expect_error(&error, "is not UTF-8");
}

/* It was registered before the first client, and must still find the lock held. */
static void write_at_exit(void) {
    run(ks_guard_put(guard, ks_text("k"), ks_text("at the exit"), NULL));
    puts("exits with a lock");
}

int main(int count, char **arguments) {
    const bool abruptly = count > 1 && strcmp(arguments[1], "abruptly") == 0;
    if (!abruptly) check(atexit(write_at_exit) == 0);
    client = connect_below("");
    a_queue_has_a_socket_that_is_readable_while_there_are_results();
    a_callback_gets_its_result();
    what_windows_lacks_is_refused();
    ks_lock_options options = {.size = sizeof options, .ttl_ms = 600000};
    guard = result_of(ks_lock(client, ks_text(abruptly ? "abrupt/c" : "exit/c"), &options));
    /* Windows ends the library's threads first. The exit must neither hang nor crash. */
    if (abruptly) ExitProcess(0);
}
