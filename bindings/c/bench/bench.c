/* Measures calls of the C library, as bindings/facade/examples/cost.rs measures those below it: `bench URL [CALLS]`. */
#include <keystead.h>

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { AT_ONCE = 100 };

static double seconds(clockid_t clock) {
    struct timespec now;
    clock_gettime(clock, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void get_one_after_the_other(ks_client *client, int calls, ks_error **error) {
    for (int call = 0; call < calls; call++) {
        ks_free(ks_wait(ks_get(client, ks_text("bench/k")), -1, error));
    }
}

static void get_through_a_queue(ks_client *client, int calls, ks_error **error) {
    ks_queue *queue = ks_queue_new(error);
    struct pollfd readable = {.fd = ks_queue_descriptor(queue), .events = POLLIN};
    int sent = 0, ended = 0;
    for (; sent < AT_ONCE; sent++) {
        ks_submit(ks_get(client, ks_text("bench/k")), queue, 0, error);
    }
    while (ended < calls && *error == NULL) {
        ks_completion done;
        poll(&readable, 1, -1);
        for (; ks_queue_next(queue, &done); ended++) {
            ks_free(done.result);
            if (done.error != NULL) *error = done.error;
            if (sent < calls) {
                ks_submit(ks_get(client, ks_text("bench/k")), queue, 0, error);
                sent++;
            }
        }
    }
    ks_free(queue);
}

static void measure(const char *name, void work(ks_client *, int, ks_error **), ks_client *client, int calls) {
    ks_error *error = NULL;
    double began = seconds(CLOCK_MONOTONIC), burnt = seconds(CLOCK_PROCESS_CPUTIME_ID);
    work(client, calls, &error);
    double each = 1e6 / calls;
    printf("%-44s %9.2f us %9.2f us CPU\n", name, (seconds(CLOCK_MONOTONIC) - began) * each, (seconds(CLOCK_PROCESS_CPUTIME_ID) - burnt) * each);
    if (error != NULL) {
        fprintf(stderr, "%s\n", error->message);
        exit(1);
    }
}

int main(int count, char **arguments) {
    int calls = count > 2 ? atoi(arguments[2]) : 20000;
    ks_error *error = NULL;
    ks_client *client = ks_wait(ks_connect(count > 1 ? arguments[1] : NULL, NULL), -1, &error);
    static const char value[256];
    ks_free(ks_wait(ks_put(client, ks_text("bench/k"), (ks_bytes){value, sizeof value}, NULL), -1, &error));
    get_one_after_the_other(client, calls / 10, &error);
    measure("C, blocking get", get_one_after_the_other, client, calls);
    measure("C, 100 gets through a queue", get_through_a_queue, client, calls);
}
