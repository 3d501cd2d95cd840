/* A complete daemon. It registers its address, follows its peers and its configuration, and writes a report while it
 * leads. It starts during an outage, and stops cleanly on SIGTERM. One `poll` waits for all events.
 *
 *     reportd 10.0.0.1:80      prints the daemon's process id
 *     keystead put config/report/workers 8
 *     keystead get report */
#define _GNU_SOURCE
#include <keystead.h>

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <syslog.h>
#include <unistd.h>

#define WORKERS_KEY "config/report/workers"

/* The tokens of the calls in the queue. */
enum { CAMPAIGN, CONFIGURATION };

struct service {
    const char *address;
    ks_client *client;
    ks_queue *queue;
    ks_resolver *peers;
    ks_subscription *changes;
    long workers;
    bool is_campaigning;
    ks_guard *leadership;
};

static void to_syslog(void *user, ks_log_level level, const char *message) {
    (void)user;
    syslog((int)level, "%s", message);
}

/* Keeps the last good value if the new one is invalid. A deleted key has an empty value. */
static void configure(struct service *service, ks_bytes value) {
    char *end = NULL;
    long workers = value.len > 0 ? strtol(value.data, &end, 10) : 0;
    if (workers > 0 && end + strspn(end, " \t\r\n") == value.data + value.len) {
        service->workers = workers;
    } else {
        syslog(LOG_WARNING, WORKERS_KEY " is invalid or deleted; keeping the current value");
    }
}

static void reload(struct service *service, const ks_cache_notices *batch) {
    for (size_t n = 0; batch && n < batch->len; n++) {
        const ks_cache_notice *notice = &batch->notices[n];
        for (size_t k = 0; k < notice->kvs_len; k++) configure(service, notice->kvs[k].value);
        for (size_t e = 0; e < notice->events_len; e++) configure(service, notice->events[e].kv.value);
    }
}

static void take_results(struct service *service, ks_error **error) {
    for (ks_completion done; *error == NULL && ks_queue_next(service->queue, &done);) {
        if (done.token == CAMPAIGN) {
            service->is_campaigning = false;
            service->leadership = done.result;
            if (done.result) syslog(LOG_INFO, "%s leads", service->address);
            if (done.error) syslog(LOG_WARNING, "campaigning again: %s", done.error->message);
            ks_free(done.error);
        } else {
            reload(service, done.result);
            ks_free(done.result);
            *error = done.error;
            ks_submit(ks_subscription_next(service->changes, 100), service->queue, CONFIGURATION, error);
        }
    }
}

/* One step of the leader's work. The server refuses the write if the leadership was lost. */
static void report(struct service *service) {
    ks_error *error = NULL;
    ks_service_endpoints *peers = ks_resolver_endpoints(service->peers, &error);
    if (peers) {
        char text[256];
        snprintf(text, sizeof text, "leader=%s instances=%zu workers=%ld", service->address, peers->len,
                 service->workers);
        ks_free(ks_wait_guard_put(service->leadership, ks_text("report"), ks_text(text), NULL, 1000, &error));
    }
    if (error) syslog(LOG_WARNING, "no report: %s", error->message);
    ks_free(error);
    ks_free(peers);
    if (!ks_guard_check(service->leadership, NULL)) {
        ks_free(service->leadership);
        service->leadership = NULL;
    }
}

/* Works until a signal arrives. */
static void serve(struct service *service, int signals, ks_error **error) {
    struct pollfd events[] = {{.fd = signals, .events = POLLIN},
                              {.fd = ks_queue_descriptor(service->queue), .events = POLLIN}};
    ks_submit(ks_subscription_next(service->changes, 100), service->queue, CONFIGURATION, error);
    while (*error == NULL) {
        if (service->leadership) {
            report(service);
        } else if (!service->is_campaigning) {
            ks_call *call = ks_campaign(service->client, ks_text("elections/report"), ks_text(service->address), NULL);
            service->is_campaigning = ks_submit(call, service->queue, CAMPAIGN, error);
        }
        poll(events, 2, 1000);
        take_results(service, error);
        /* A campaign that fails at once must not flood the cluster. */
        if (!service->leadership && !service->is_campaigning) poll(events, 1, 1000);
        if (events[0].revents) return;
    }
}

static ks_client *connect_client(ks_error **error) {
    ks_connect_options options = {.size = sizeof options, .offline_start = true};
    return ks_wait_connect(NULL, &options, -1, error);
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
    ks_client *client = connect_client(&error);
    ks_cache *config = ks_wait_cache_open(client, ks_key(ks_text(WORKERS_KEY)), 0, -1, &error);
    struct service service = {.address = address, .client = client, .workers = 1};
    service.queue = ks_queue_new(&error);
    service.changes = ks_cache_subscribe(config, &error);
    service.peers = ks_wait_resolve(client, ks_text("services/report"), -1, &error);
    ks_registration *registration = ks_wait_register(client, ks_text("services/report"), address, NULL, 0, -1, &error);
    serve(&service, signals, &error);
    if (error) syslog(LOG_ERR, "%s", error->message);
    int status = error != NULL;

    /* Another instance takes over at once. After a crash it waits for the lease, ten seconds. */
    ks_wait_close(client, -1, NULL);
    void *owned[] = {service.leadership, service.queue, service.changes, service.peers, registration, config, client};
    for (size_t each = 0; each < sizeof owned / sizeof *owned; each++) ks_free(owned[each]);
    ks_free(error);
    return status;
}

int main(int count, char **arguments) {
    if (count != 2) {
        fprintf(stderr, "usage: reportd ADDRESS\n");
        return 2;
    }
    /* A wrong profile or endpoint fails here, where the caller gets the exit code. */
    ks_error *error = NULL;
    ks_free(connect_client(&error));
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
    if (!freopen("/dev/null", "r", stdin) || !freopen("/dev/null", "w", stdout)) return 1;
    openlog("reportd", LOG_PID | LOG_PERROR, LOG_DAEMON);
    return run(arguments[1]);
}
