/* Service discovery: services register their addresses, and clients find them until the service stops, dies or fails its check.
 *
 * Needs a member on port 2379 or at ETCDCTL_ENDPOINTS: cc examples/c/registry.c $(pkg-config --cflags --libs keystead) && ./a.out */
#include "example.h"

#include <stdatomic.h>

/* Waits until the resolver knows so many endpoints. */
static ks_service_endpoints *wait_for(ks_resolver *resolver, size_t number) {
    ks_service_endpoints *known = ks_resolver_endpoints(resolver, NULL);
    while (known->len != number) {
        ks_service_endpoints *next = result_of(ks_resolver_changed(resolver, known));
        ks_free(known);
        known = next;
    }
    return known;
}

/* Runs on a thread of the library. */
static const char *why_not_ready(void *ready) {
    return *(atomic_bool *)ready ? NULL : "it is starting";
}

/* An address with a check is registered only while that passes. The check may also be a URL. */
static void register_with_check(ks_client *client) {
    static atomic_bool ready;
    ks_check check = {.size = sizeof check, .function = why_not_ready, .user = &ready, .interval_ms = 100, .timeout_ms = 60000};
    ks_registration *database = result_of(ks_register_checked(client, ks_text("db"), "10.0.0.3:5432", NULL, 0, &check));
    ks_services *all = result_of(ks_service_list(client, ks_text("db")));
    const ks_registry_entry *entry = &all->services[0].failing[0];
    printf("%s is failing: %s\n", entry->endpoint.address, entry->failure->reason);
    ks_free(all);
    ready = true;
    for (ks_endpoint_state state; (state = ks_registration_state(database)) != KS_ENDPOINT_STATE_REGISTERED;) {
        run(ks_registration_state_changed(database, state));
    }
    puts("registered since its check passed");
    run(ks_drain(database, 100)); /* a service answers its last requests meanwhile */
    ks_free(database);
}

int main(void) {
    ks_client *client = connect_below("examples/registry/");
    ks_bytes service = ks_text("api");
    ks_resolver *api = result_of(ks_resolve(client, service));

    /* The addresses are registered until the registrations are freed or this process dies. */
    ks_registration *first = result_of(ks_register(client, service, "10.0.0.1:80", "{\"zone\":\"a\"}", 0));
    ks_registration *second = result_of(ks_register(client, service, "10.0.0.2:80", NULL, 0));
    ks_service_endpoints *known = wait_for(api, 2);
    for (size_t each = 0; each < known->len; each++) {
        printf("%s %s\n", known->endpoints[each].address, known->endpoints[each].metadata);
    }
    for (int round = 0; round < 3; round++) {
        ks_service_endpoint *next = ks_resolver_pick(api, false, NULL);
        printf("ask %s\n", next->address);
        ks_free(next);
    }

    /* An operator revokes the lease. The client registers both addresses again with a new lease. */
    ks_registration_status *status = ks_registration_look(first, NULL);
    ks_range_result *leased = result_of(ks_range(client, ks_prefix(ks_text("api/")), NULL));
    run(ks_lease_revoke(client, leased->kvs[0].lease));
    ks_free(leased);
    while (!status->registered || status->loss == KS_LOSS_NONE) {
        ks_registration_status *next = result_of(ks_registration_changed(first, status));
        ks_free(status);
        status = next;
    }
    printf("registered again after it was revoked: %s\n", yes_or_no(status->loss == KS_LOSS_REVOKED));
    ks_free(status);

    register_with_check(client);

    run(ks_withdraw(first));
    run(ks_withdraw(second));
    ks_free(known);
    known = wait_for(api, 0);
    printf("found now: %zu\n", known->len);
    ks_free(known);
    ks_free(first);
    ks_free(second);
    ks_free(api);
    ks_free(client);
}
