/* Runs two instances of examples/c-daemon, whose path is the argument, and stops one after the other. */
#include "test.h"

#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>

static ks_client *client;
static pid_t daemons[2];

static void kill_daemons(void) {
    for (int each = 0; each < 2; each++) {
        if (daemons[each] > 0) {
            kill(daemons[each], SIGKILL);
        }
    }
}

static void start(pid_t *daemon, const char *program, const char *address) {
    char command[4096];
    snprintf(command, sizeof command, "'%s' %s", program, address);
    FILE *output = popen(command, "r");
    check(output != NULL && fscanf(output, "%d", daemon) == 1 && pclose(output) == 0);
}

static void stop(pid_t *daemon) {
    int status;
    check(kill(*daemon, SIGTERM) == 0 && waitpid(*daemon, &status, 0) == *daemon);
    *daemon = 0;
    check(status == 0);
}

static int64_t keys_below(const char *prefix) {
    return ((ks_range_result *)ok(ks_range(client, ks_prefix(t(prefix)), NULL)))->count;
}

/* Waits until so many daemons are registered and in the lock's queue, and `writer` wrote the report. */
static void expect(int64_t running, const char *writer) {
    for (double end = seconds() + 60;; poll(NULL, 0, 100)) {
        ks_kv *report = ok(ks_get(client, t("report")));
        if (report && same(report->value, writer) && keys_below("services/report/") == running && keys_below("locks/report/") == running) {
            return;
        }
        check(seconds() < end);
    }
}

int main(int count, char **arguments) {
    /* The daemons become children of this process when their parents exit. */
    check(count == 2 && prctl(PR_SET_CHILD_SUBREAPER, 1) == 0 && atexit(kill_daemons) == 0);
    ks_server *server = keep(ks_server_start(NULL, &error));
    check(server != NULL);
    ks_bytes *url = keep(ks_server_endpoint(server, &error));
    check(setenv("ETCDCTL_ENDPOINTS", url->data, 1) == 0);
    client = connect_below(url->data, "");

    start(&daemons[0], arguments[1], "10.0.0.1:80");
    expect(1, "10.0.0.1:80");
    start(&daemons[1], arguments[1], "10.0.0.2:80");
    expect(2, "10.0.0.1:80");
    stop(&daemons[0]);
    expect(1, "10.0.0.2:80");
    /* One that waits for the lock stops too. */
    start(&daemons[0], arguments[1], "10.0.0.3:80");
    expect(2, "10.0.0.2:80");
    stop(&daemons[0]);
    stop(&daemons[1]);
    expect(0, "10.0.0.2:80");
    free_all();
}
