/* A process exits or forks while another of its threads connects over TLS. The argument is the number of runs of each
 * test. Every run is a new process, because the library initializes much only once. */
#include "test.h"

#include <pthread.h>
#include <spawn.h>
#include <stdatomic.h>
#include <sys/wait.h>
#include <unistd.h>

/* Less than the ten seconds after which the exit abandons a stuck I/O thread. */
enum { EXIT_LIMIT_SECS = 9 };
enum { CHILDREN = 4 };

static const char *url;
static atomic_bool has_connected;
static bool connects_in_destructor;

static void *connect_once(void *unused) {
    ks_connect_options options = {
        .size = sizeof options, .insecure_skip_verify = true, .deadline_ms = LIMIT_MS, .dial_timeout_ms = LIMIT_MS};
    ks_client *client = ks_wait_connect(url, &options, LIMIT_MS, NULL);
    if (client != NULL) {
        has_connected = true;
    }
    ks_free(client);
    return unused;
}

static void *connect_for_ever(void *unused) {
    for (;;) {
        connect_once(NULL);
    }
    return unused;
}

__attribute__((destructor)) static void destructor(void) {
    if (connects_in_destructor) {
        connect_once(NULL);
        if (!has_connected) {
            _exit(1);
        }
    }
}

/* Sleeps for up to 8 ms. Each order of magnitude is equally likely, because the steps of a connect differ as much. */
static void pause_at_random(void) {
    for (double end = seconds() + rand() % (16 << rand() % 10) / 1e6; seconds() < end;) {
        usleep(1);
    }
}

static void expect_success(pid_t child) {
    int status;
    check(waitpid(child, &status, 0) == child);
    if (status != 0) {
        fprintf(stderr, "process %d ended with the wait status %d\n", child, status);
        exit(1);
    }
}

static void exit_while_threads_connect(void) {
    for (int each = 0; each < 4; each++) {
        pthread_t thread;
        check(pthread_create(&thread, NULL, connect_for_ever, NULL) == 0);
    }
    pause_at_random();
    pause_at_random();
    alarm(EXIT_LIMIT_SECS);
}

static void fork_during_the_first_connect(void) {
    pthread_t thread;
    check(pthread_create(&thread, NULL, connect_once, NULL) == 0);

    pid_t children[CHILDREN];
    for (int each = 0; each < CHILDREN; each++) {
        pause_at_random();
        children[each] = fork();
        if (children[each] == 0) {
            alarm(LIMIT_MS / 1000);
            has_connected = false;
            connect_once(NULL);
            exit(!has_connected);
        }
    }

    for (int each = 0; each < CHILDREN; each++) {
        expect_success(children[each]);
    }
    check(pthread_join(thread, NULL) == 0 && has_connected);
}

static void run_here(const char *test) {
    srand(getpid());
    if (strcmp(test, "exit") == 0) {
        exit_while_threads_connect();
    } else if (strcmp(test, "fork") == 0) {
        fork_during_the_first_connect();
    } else {
        connects_in_destructor = true;
    }
}

static void run_in_new_processes(char *program, char *test, char *endpoint, int runs) {
    for (int each = 0; each < runs; each++) {
        pid_t child;
        check(posix_spawn(&child, program, NULL, NULL, (char *[]){program, test, endpoint, NULL}, environ) == 0);
        expect_success(child);
    }
    printf("%s: %d runs\n", test, runs);
}

int main(int count, char **arguments) {
    if (count == 3) {
        url = arguments[2];
        run_here(arguments[1]);
        return 0;
    }
    check(count == 2);

    int port = free_port();
    char endpoint[64], listen[96];
    snprintf(endpoint, sizeof endpoint, "https://localhost:%d", port);
    snprintf(listen, sizeof listen, "--listen-client-urls=https://127.0.0.1:%d", port);
    const char *flags[] = {listen, "--auto-tls"};
    check(keep(ks_server_start(OPTIONS(ks_server_options, .arguments = flags, .arguments_len = 2), &error)) != NULL);

    run_in_new_processes(arguments[0], "destructor", endpoint, 1);
    run_in_new_processes(arguments[0], "exit", endpoint, atoi(arguments[1]));
    run_in_new_processes(arguments[0], "fork", endpoint, atoi(arguments[1]));
    free_all();
}
