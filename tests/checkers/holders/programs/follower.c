/* A follower in C. ../followers.py describes what it does. The candidate is closed with its client. */
#include <keystead.h>

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static ks_client *client, *campaigning;
static ks_resolver *resolver;
static ks_cache *cache;
static ks_subscription *subscription;
static ks_observer *observer;
static ks_registration *registration;
static char election[64];

/* Each step waits for one change of its object and reports it. */
static void next_endpoints(ks_error **error) {
    static ks_service_endpoints none, *seen;
    ks_service_endpoints *found = ks_wait(ks_resolver_changed(resolver, seen != NULL ? seen : &none), -1, error);
    if (found == NULL) return;
    printf("resolver %s\n", found->endpoints[0].metadata);
    ks_free(seen);
    seen = found;
}

static void next_value(ks_error **error) {
    ks_free(ks_wait(ks_subscription_next(subscription, 100), -1, error));
    ks_kv *kv = *error == NULL ? ks_cache_get(cache, ks_text("config/value"), error) : NULL;
    if (kv != NULL) printf("cache %s\n", kv->value.data);
    ks_free(kv);
}

static void next_leader(ks_error **error) {
    ks_leader_event *event = ks_wait(ks_observe_next(observer), -1, error);
    if (event != NULL) printf("observer %s\n", event->kv != NULL ? event->kv->value.data : "stale");
    ks_free(event);
}

static void next_state(ks_error **error) {
    static int32_t seen = KS_ENDPOINT_STATE_LOST;
    int64_t *state = ks_wait(ks_registration_state_changed(registration, seen), -1, error);
    if (state == NULL) return;
    seen = (int32_t)*state;
    printf("registration %s\n", seen == KS_ENDPOINT_STATE_REGISTERED ? "registered" : "stale");
    ks_free(state);
}

static void next_term(ks_error **error) {
    ks_lock_options options = {.size = sizeof options, .ttl_ms = 2000};
    ks_guard *leadership = ks_wait(ks_campaign(campaigning, ks_text(election), ks_text("me"), &options), -1, error);
    if (leadership == NULL) return;
    puts("candidate leads");
    ks_free(ks_wait(ks_guard_lost(leadership), -1, error));
    puts("candidate stale");
    ks_free(leadership);
}

static struct object {
    const char *name;
    void (*step)(ks_error **);
} objects[] = {{"resolver", next_endpoints},
               {"cache", next_value},
               {"observer", next_leader},
               {"registration", next_state},
               {"candidate", next_term}};

static void *follow(void *given) {
    const struct object *object = given;
    for (bool is_closed = false; !is_closed;) {
        ks_error *error = NULL;
        object->step(&error);
        if (error == NULL) continue;
        is_closed = error->kind == KS_ERROR_KIND_CLOSED;
        printf("%s %s\n", object->name, is_closed ? "ended" : "stale");
        ks_free(error);
        usleep(200000);
    }
    return NULL;
}

static void *report_errors(void *unused) {
    while (!ks_is_closed(client)) {
        ks_error *of_resolver = NULL, *of_cache = NULL;
        printf("resolver.error %s\n", ks_resolver_check(resolver, &of_resolver) ? "none" : of_resolver->message);
        printf("cache.error %s\n", ks_cache_check(cache, &of_cache) ? "none" : of_cache->message);
        ks_free(of_resolver);
        ks_free(of_cache);
        usleep(100000);
    }
    return unused;
}

int main(int count, char **arguments) {
    if (count != 3) return 2;
    setvbuf(stdout, NULL, _IOLBF, 0);
    char service[64], line[16];
    snprintf(service, sizeof service, "services/%s", arguments[2]);
    snprintf(election, sizeof election, "elections/%s", arguments[2]);
    ks_connect_options options = {.size = sizeof options, .user = "follower", .password = "secret"};
    client = ks_wait(ks_connect(arguments[1], &options), -1, NULL);
    campaigning = ks_wait(ks_connect(arguments[1], &options), -1, NULL);
    ks_kv *metadata = ks_wait(ks_get(client, ks_text("metadata")), -1, NULL);
    if (metadata == NULL) return 1;
    registration = ks_wait(ks_register(client, ks_text(service), "10.0.0.1:80", metadata->value.data, 2000), -1, NULL);
    resolver = ks_wait(ks_resolve(client, ks_text("services/api")), -1, NULL);
    cache = ks_wait(ks_cache_open(client, ks_prefix(ks_text("config/")), 0), -1, NULL);
    subscription = ks_cache_subscribe(cache, NULL);
    observer = ks_observe(client, ks_text("elections/observed"), NULL);

    pthread_t threads[6];
    for (int each = 0; each < 6; each++) {
        if (pthread_create(&threads[each], NULL, each < 5 ? follow : report_errors, objects + each) != 0) return 1;
    }
    while (fgets(line, sizeof line, stdin) != NULL) {
        if (strcmp(line, "gc\n") == 0) {
            puts("gc done");
            continue;
        }
        ks_resolver_close(resolver);
        ks_cache_close(cache);
        ks_observer_close(observer);
        ks_wait(ks_withdraw(registration), -1, NULL);
        ks_wait(ks_close(campaigning), -1, NULL);
    }
    ks_wait(ks_close(client), -1, NULL);
    for (int each = 0; each < 6; each++) {
        pthread_join(threads[each], NULL);
    }
}
