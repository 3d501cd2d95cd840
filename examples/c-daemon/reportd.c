/* A daemon that registers its address, and writes a report every second while it holds a lock. Other instances wait to take over.
 *
 *     reportd ADDRESS      prints the daemon's process id; SIGTERM stops it. ETCDCTL_ENDPOINTS names the cluster. */
#define _GNU_SOURCE
#include <keystead.h>

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/signalfd.h>
#include <syslog.h>
#include <unistd.h>

static void to_syslog(void *user, ks_log_level level, const char *message) {
    (void)user;
    syslog((int)level, "%s", message);
}

/* Works until a signal arrives or the lock is lost. */
static void serve(ks_client *client, const char *address, int signals, ks_error **error) {
    /* The wait for the lock goes through a queue, so that a signal can end it. */
    ks_queue *queue = ks_queue_new(error);
    ks_call *waiting = ks_lock(client, ks_text("locks/report"), NULL);
    ks_submit(waiting, queue, 0, error);
    ks_guard *guard = NULL;
    struct pollfd events[] = {{.fd = signals, .events = POLLIN}, {.fd = ks_queue_descriptor(queue), .events = POLLIN}};
    while (*error == NULL) {
        poll(events, 2, guard ? 1000 : -1);
        if (events[0].revents) break;
        for (ks_completion done; ks_queue_next(queue, &done);) {
            guard = done.result;
            *error = done.error;
        }
        /* The server refuses this write if the lock was lost. */
        if (guard) ks_free(ks_wait_guard_put(guard, ks_text("report"), ks_text(address), NULL, -1, error));
    }
    ks_cancel(waiting);
    ks_free(guard);
    ks_free(queue);
}

static int run(const char *address) {
    sigset_t stop;
    sigemptyset(&stop);
    sigaddset(&stop, SIGTERM);
    sigprocmask(SIG_BLOCK, &stop, NULL);
    int signals = signalfd(-1, &stop, SFD_CLOEXEC);
    if (signals < 0) {
        syslog(LOG_ERR, "signalfd: %m");
        return 1;
    }

    ks_error *error = NULL;
    ks_set_log(to_syslog, NULL, KS_LOG_LEVEL_INFO, &error);
    ks_client *client = ks_wait_connect(NULL, NULL, -1, &error);
    ks_registration *registration = ks_wait_register(client, ks_text("services/report"), address, NULL, 0, -1, &error);
    serve(client, address, signals, &error);
    if (error) syslog(LOG_ERR, "%s", error->message);
    int status = error != NULL;

    /* Another instance takes over at once. After a crash it waits for the lease, ten seconds. */
    ks_wait_close(client, -1, NULL);
    ks_free(registration);
    ks_free(client);
    ks_free(error);
    return status;
}

int main(int count, char **arguments) {
    if (count != 2) {
        fprintf(stderr, "usage: reportd ADDRESS\n");
        return 2;
    }
    /* Fails while there is still a terminal to say why. */
    ks_error *error = NULL;
    ks_free(ks_wait_connect(NULL, NULL, -1, &error));
    if (error) {
        fprintf(stderr, "reportd: %s\n", error->message);
        return 1;
    }

    pid_t child = fork();
    if (child < 0) {
        perror("reportd: fork");
        return 1;
    }
    if (child > 0) {
        printf("%d\n", (int)child);
        return 0;
    }
    /* Clients and locks stay with the parent, so the daemon connects again. */
    setsid();
    closefrom(3);
    if (!freopen("/dev/null", "r", stdin) || !freopen("/dev/null", "w", stdout) || !freopen("/dev/null", "w", stderr)) return 1;
    openlog("reportd", LOG_PID, LOG_DAEMON);
    return run(arguments[1]);
}
