/* Health checks, draining, shared addresses and the choice of an endpoint. */
#include "scenarios.h"

#include <arpa/inet.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#define ADDRESS "10.0.0.1:80"

/* Waits for a condition that another thread or the server fulfils. */
#define until(condition) \
    for (double end = seconds() + LIMIT_MS / 1e3; !(condition); poll(NULL, 0, 1)) check(seconds() < end)

struct health {
    _Atomic(const char *) reason;
    atomic_bool hangs;
    atomic_int calls, releases;
};

static const char *look(void *user) {
    struct health *health = user;
    health->calls++;
    while (health->hangs) poll(NULL, 0, 1);
    return health->reason;
}

static void release(void *user) {
    ((struct health *)user)->releases++;
}

static ks_check checking(struct health *health, int64_t timeout_ms) {
    return *OPTIONS(ks_check, .function = look, .user = health, .release = release, .interval_ms = 20,
                    .timeout_ms = timeout_ms);
}

static void reach(ks_registration *registration, ks_endpoint_state wanted) {
    for (int64_t state = ks_registration_state(registration); state != wanted;) {
        state = number(ok(ks_registration_state_changed(registration, (int32_t)state)));
    }
}

static size_t found(ks_resolver *resolver) {
    ok(ks_resolver_sync(resolver));
    return ((ks_service_endpoints *)keep(ks_resolver_endpoints(resolver, &error)))->len;
}

void an_endpoint_leaves_while_its_check_fails(void) {
    struct health health = {0};
    ks_check wanted = checking(&health, LIMIT_MS);
    ks_registration *registration = ok(ks_register_checked(client, t("svc"), ADDRESS, "7", LIMIT_MS, &wanted));
    ks_resolver *resolver = ok(ks_resolve(other, t("svc")));
    check(found(resolver) == 1 && ks_registration_failure(registration, &error) == NULL && error == NULL);

    ks_registration_status *status = keep(ks_registration_look(registration, &error));
    health.reason = "the disk is full";
    status = ok(ks_registration_changed(registration, status));
    check(!status->registered && status->loss == KS_LOSS_NONE);
    check(ks_wait(ks_registration_changed(registration, status), 50, &error) == NULL);
    check(failed_with(KS_ERROR_KIND_DEADLINE_EXCEEDED));
    check(ks_registration_state(registration) == KS_ENDPOINT_STATE_FAILING && found(resolver) == 0);
    ks_check_failure *why = keep(ks_registration_failure(registration, &error));
    check(strcmp(why->reason, "the disk is full") == 0 && why->since > 0);

    ks_services *all = ok(ks_service_list(other, t("")));
    check(all->len == 1 && same(all->services->name, "svc"));
    check(all->services->healthy_len == 0 && all->services->failing_len == 1);
    const ks_registry_entry *entry = all->services->failing;
    check(strcmp(entry->endpoint.address, ADDRESS) == 0 && strcmp(entry->endpoint.metadata, "7") == 0);
    check(strcmp(entry->failure->reason, why->reason) == 0 && entry->process->pid == (uint32_t)getpid());

    health.reason = NULL;
    reach(registration, KS_ENDPOINT_STATE_REGISTERED);
    check(found(resolver) == 1 && health.releases == 0);
    check(ks_free(registration) && health.releases == 1);

    /* Every failure releases the function too. */
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_register_checked(client, t("svc"), "", NULL, 0, &wanted));
    ks_free(ks_register_checked(client, t("svc"), ADDRESS, NULL, 0, &wanted));
    wanted.failure_threshold = -1;
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_register_checked(client, t("svc"), ADDRESS, NULL, 0, &wanted));
    check(strstr(failure->message, "failure threshold") != NULL);
    until(health.releases == 4);
}

/* A process whose check hangs must still exit, and leave nothing in the registry. */
static void exit_while_it_hangs(ks_registration *of_parent) {
    static struct health health = {.hangs = true};
    ks_texts *endpoints = keep(ks_endpoints(client, &error));
    pid_t child = fork();
    if (child == 0) {
        check(ks_registration_state(of_parent) == KS_ENDPOINT_STATE_LOST && !ks_free(of_parent));
        ks_check wanted = checking(&health, 100);
        ks_client *here = connect_below(endpoints->texts[0], prefix);
        ok(ks_register_checked(here, t("child"), ADDRESS, NULL, 600000, &wanted));
        until(health.calls == 1);
        exit(0);
    }
    int status;
    check(waitpid(child, &status, 0) == child && status == 0);
}

void a_check_that_hangs_fails(void) {
    struct health health = {.hangs = true};
    ks_check wanted = checking(&health, 200);
    ks_registration *registration = ok(ks_register_checked(client, t("svc"), ADDRESS, NULL, LIMIT_MS, &wanted));
    ks_check_failure *why = keep(ks_registration_failure(registration, &error));
    check(ks_registration_state(registration) == KS_ENDPOINT_STATE_FAILING && strstr(why->reason, "200ms") != NULL);
    until(health.calls > 0);
    /* This takes longer than several runs. */
    exit_while_it_hangs(registration);
    check(health.calls == 1);
    health.hangs = false;
    reach(registration, KS_ENDPOINT_STATE_REGISTERED);
    check(ks_free(registration));
}

void a_check_asks_a_url(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    int server = socket(AF_INET, SOCK_STREAM, 0);
    check(bind(server, (struct sockaddr *)&address, sizeof address) == 0);
    check(getsockname(server, (struct sockaddr *)&address, &(socklen_t){sizeof address}) == 0);
    char url[64];
    snprintf(url, sizeof url, "tcp://127.0.0.1:%d", ntohs(address.sin_port));
    ks_check wanted = *OPTIONS(ks_check, .url = url, .interval_ms = 50, .timeout_ms = LIMIT_MS);
    ks_registration *registration = ok(ks_register_checked(client, t("svc"), ADDRESS, NULL, LIMIT_MS, &wanted));
    ks_check_failure *why = keep(ks_registration_failure(registration, &error));
    check(why != NULL && strstr(why->reason, "refused") != NULL);
    check(listen(server, SOMAXCONN) == 0);
    reach(registration, KS_ENDPOINT_STATE_REGISTERED);
    ok(ks_withdraw(registration));
    close(server);

    wanted.function = look;
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_register_checked(client, t("svc"), ADDRESS, NULL, 0, &wanted));
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_register_checked(client, t("svc"), ADDRESS, NULL, 0, NULL));
}

void a_drain_withdraws_first_and_then_waits(void) {
    ks_registration *registration = ok(ks_register(client, t("svc"), ADDRESS, NULL, LIMIT_MS));
    ks_call *draining = ks_drain(registration, 3600000);
    struct heard heard = {0};
    check(ks_start(draining, hear, &heard, &error));
    reach(registration, KS_ENDPOINT_STATE_WITHDRAWN);
    until(!ks_free(ks_wait_get(other, t("svc/" ADDRESS), LIMIT_MS, &error)));
    check(error == NULL);
    check(!was_heard(&heard, 50) && ks_cancel(draining));
    fails(KS_ERROR_KIND_CLOSED, ks_drain(registration, 0));
    ok(ks_drain(ok(ks_register(client, t("svc"), ADDRESS, NULL, LIMIT_MS)), 1));
}

void an_address_stays_while_any_of_its_registrations_does(void) {
    ks_resolver *resolver = ok(ks_resolve(client, t("svc")));
    ks_registration *first = ok(ks_register(client, t("svc"), ADDRESS, NULL, LIMIT_MS));
    ks_registration *second = ok(ks_register(other, t("svc"), ADDRESS, NULL, LIMIT_MS));
    check(found(resolver) == 1);
    ok(ks_withdraw(second));
    check(found(resolver) == 1 && ks_registration_state(first) == KS_ENDPOINT_STATE_REGISTERED);
    ok(ks_delete(other, ks_prefix(t("svc/")), NULL));
    reach(first, KS_ENDPOINT_STATE_REMOVED);
    ks_registration_status *status = keep(ks_registration_look(first, &error));
    check(!status->registered && status->loss == KS_LOSS_REVOKED && found(resolver) == 0);
}

void an_exact_resolver_leaves_out_the_services_below(void) {
    ok(ks_register(client, t("api"), ADDRESS, NULL, LIMIT_MS));
    ok(ks_register(client, t("api/admin"), "10.0.0.2:80", NULL, LIMIT_MS));
    check(found(ok(ks_resolve_with(other, t("api"), NULL))) == 2);
    check(found(ok(ks_resolve_with(other, t("api"), OPTIONS(ks_resolve_options, .exact = true)))) == 1);
}

void a_resolver_with_tags_has_only_their_endpoints(void) {
    ok(ks_register(client, t("db"), "a:1", "{\"tags\":[\"primary\",\"v2\"]}", LIMIT_MS));
    ok(ks_register(client, t("db"), "b:1", "{\"tags\":[\"v2\"]}", LIMIT_MS));
    const char *tags[] = {"v2", "primary", ""};
    check(found(ok(ks_resolve_with(other, t("db"), OPTIONS(ks_resolve_options, .tags = tags, .tags_len = 1)))) == 2);
    check(found(ok(ks_resolve_with(other, t("db"), OPTIONS(ks_resolve_options, .tags = tags, .tags_len = 2)))) == 1);
    fails(KS_ERROR_KIND_INVALID_ARGUMENT,
          ks_resolve_with(other, t("db"), OPTIONS(ks_resolve_options, .tags = tags, .tags_len = 3)));
}

static bool is(ks_service_endpoint *picked, const char *address) {
    bool same_address = strcmp(picked->address, address) == 0;
    ks_free(picked);
    return same_address;
}

void a_pick_follows_reports_weights_and_zones(void) {
    ok(ks_register(client, t("svc"), "a:1", "{\"zone\":\"a\",\"weight\":0}", LIMIT_MS));
    ok(ks_register(client, t("svc"), "b:1", "{\"zone\":\"b\"}", LIMIT_MS));
    ks_resolver *anywhere = ok(ks_resolve(other, t("svc")));
    ks_resolver *near =
        ok(ks_resolve_with(other, t("svc"), OPTIONS(ks_resolve_options, .zone = "a", .avoid_for_ms = 3600000)));
    for (int round = 0; round < 20; round++) {
        check(is(ks_resolver_pick_weighted(anywhere, &error), "b:1"));
        check(is(ks_resolver_pick(near, false, &error), "a:1"));
    }
    check(ks_resolver_report_failure(near, "a:1", &error));
    check(is(ks_resolver_pick(near, false, &error), "b:1") && is(ks_resolver_pick(near, false, &error), "b:1"));
    check(!ks_resolver_report_failure(near, NULL, &error) && failed_with(KS_ERROR_KIND_INVALID_ARGUMENT));
}
