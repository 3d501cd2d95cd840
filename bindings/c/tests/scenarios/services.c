/* Barriers, queues, service discovery and caches. */
#include "scenarios.h"

void a_barrier_holds_everybody_up(void) {
    ok(ks_barrier_wait(client, t("b")));
    check(number(ok(ks_barrier_hold(other, t("b")))) == 1 && number(ok(ks_barrier_hold(client, t("b")))) == 0);
    check(ks_wait(ks_barrier_wait(client, t("b")), 50, &error) == NULL && failed_with(KS_ERROR_KIND_DEADLINE_EXCEEDED));
    fails(KS_ERROR_KIND_DEADLINE_EXCEEDED, ks_barrier_wait_for(client, t("b"), 0));
    struct heard heard = {0};
    check(ks_start(ks_barrier_wait(client, t("b")), hear, &heard, &error) && !was_heard(&heard, 50));
    check(number(ok(ks_barrier_release(other, t("b")))) == 1 && number(ok(ks_barrier_release(client, t("b")))) == 0);
    check(was_heard(&heard, LIMIT_MS) && heard.error == NULL);
}

void an_item_goes_to_one_taker(void) {
    ok(ks_enqueue(client, t("q"), t("1")));
    ok(ks_enqueue(client, t("q"), t("2")));
    check(same(*(ks_bytes *)ok(ks_dequeue(other, t("q"), -1)), "1"));
    check(same(*(ks_bytes *)ok(ks_dequeue(client, t("q"), 60000)), "2"));
    fails(KS_ERROR_KIND_DEADLINE_EXCEEDED, ks_dequeue(client, t("q"), 50));
    fails(KS_ERROR_KIND_DEADLINE_EXCEEDED, ks_dequeue(client, t("q"), 0));
    ok(ks_enqueue(other, t("q"), t("3")));
    check(same(*(ks_bytes *)ok(ks_dequeue(client, t("q"), 0)), "3"));
}

void a_claimed_item_returns_unless_it_is_acknowledged(void) {
    ok(ks_enqueue(client, t("q"), t("1")));
    ks_guard *first = ok(ks_claim(client, t("q"), NULL));
    fails(KS_ERROR_KIND_DEADLINE_EXCEEDED, ks_claim(other, t("q"), OPTIONS(ks_lock_options, .no_wait = true)));
    ok(ks_unlock(first));
    ks_guard *second = ok(ks_claim(other, t("q"), NULL));
    check(same(*(ks_bytes *)keep(ks_claimed_item(second, &error)), "1"));
    fails(KS_ERROR_KIND_LOCK_LOST, ks_ack(first));
    ok(ks_ack(second));
    fails(KS_ERROR_KIND_DEADLINE_EXCEEDED, ks_dequeue(client, t("q"), 0));
    ks_guard *lock = ok(ks_lock(client, t("lock"), NULL));
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_ack(lock));
}

void a_failing_item_is_retried_and_becomes_a_dead_letter(void) {
    ok(ks_enqueue(client, t("q"), t("slow")));
    ok(ks_enqueue(client, t("q"), t("bad")));
    ks_guard *slow = ok(ks_claim(client, t("q"), NULL));
    ok(ks_retry(slow, 3600000));
    for (int delivery = 1; delivery <= 2; delivery++) {
        ks_guard *item = ok(ks_claim_limited(client, t("q"), 2, t(""), NULL));
        check(ks_claimed_deliveries(item) == delivery && ((ks_bytes *)keep(ks_claimed_id(item, &error)))->len == 19);
        ok(ks_retry(item, 0));
    }
    check(*(int64_t *)ok(ks_item_count(client, t("q"))) == 1);
    check(same(*(ks_bytes *)ok(ks_dequeue(client, t("#dead/q"), 0)), "bad"));
    fails(KS_ERROR_KIND_INVALID_ARGUMENT, ks_claim_limited(client, t("q"), 0, t(""), NULL));
}

void closing_an_object_ends_its_waits(void) {
    ks_observer *observer = keep(ks_observe(client, t("e"), &error));
    ks_resolver *resolver = ok(ks_resolve(client, t("svc")));
    ks_cache *cache = ok(ks_cache_open(client, ks_prefix(t("cfg/")), 0));
    ks_subscription *subscription = keep(ks_cache_subscribe(cache, &error));
    ok(ks_observe_next(observer));
    ok(ks_subscription_next(subscription, 1));
    check(ks_resolver_check(resolver, &error) && ks_cache_check(cache, &error));
    ks_call *waits[] = {ks_observe_next(observer), ks_resolver_changed(resolver, &(ks_service_endpoints){0}), ks_subscription_next(subscription, 1)};
    struct heard heard[3] = {0};
    for (int each = 0; each < 3; each++) {
        check(ks_start(waits[each], hear, &heard[each], &error));
    }
    check(ks_observer_close(observer) && ks_resolver_close(resolver) && ks_cache_close(cache));
    for (int each = 0; each < 3; each++) {
        check(was_heard(&heard[each], LIMIT_MS) && heard[each].error->kind == KS_ERROR_KIND_CLOSED);
        ks_free(heard[each].error);
    }
    check(!ks_resolver_check(resolver, &error) && failed_with(KS_ERROR_KIND_CLOSED));
    check(!ks_cache_check(cache, &error) && failed_with(KS_ERROR_KIND_CLOSED));
}

void a_service_is_found_while_it_is_registered(void) {
    ks_registration *first = ok(ks_register(client, t("svc"), "10.0.0.1:80", "{\"zone\":\"a\"}", 5000));
    ks_bytes *key = keep(ks_registration_key(first, &error));
    ks_registration_status *status = keep(ks_registration_look(first, &error));
    check(same(*key, "svc/10.0.0.1:80") && status->registered && status->revision > 0 && status->loss == KS_LOSS_NONE);
    ks_resolver *resolver = ok(ks_resolve(other, t("svc")));
    ks_service_endpoint *picked = keep(ks_resolver_pick(resolver, true, &error));
    check(strcmp(picked->address, "10.0.0.1:80") == 0 && strcmp(picked->metadata, "{\"zone\":\"a\"}") == 0);

    ks_registration *second = ok(ks_register(client, t("svc"), "10.0.0.2:80", NULL, 0));
    check(number(ok(ks_resolver_sync(resolver))) > 0);
    ks_service_endpoints *both = keep(ks_resolver_endpoints(resolver, &error));
    check(both->len == 2 && strcmp(both->endpoints[1].metadata, "null") == 0);
    ks_service_endpoint *one = keep(ks_resolver_pick(resolver, false, &error));
    ks_service_endpoint *next = keep(ks_resolver_pick(resolver, false, &error));
    check(strcmp(one->address, next->address) != 0);

    ok(ks_withdraw(second));
    ks_service_endpoints *left = ok(ks_resolver_changed(resolver, both));
    check(left->len == 1 && strcmp(left->endpoints[0].address, "10.0.0.1:80") == 0);
    /* Freeing a registration removes it. */
    check(ks_free(first));
    left = ok(ks_resolver_changed(resolver, left));
    check(left->len == 0 && ks_resolver_pick(resolver, false, &error) == NULL && error == NULL);
    check(ks_resolver_close(resolver));
    check(ks_resolver_endpoints(resolver, &error) == NULL && failed_with(KS_ERROR_KIND_CLOSED));
}

void a_registration_comes_back_when_its_session_was_lost(void) {
    ks_registration *registration = ok(ks_register(client, t("svc"), "10.0.0.1:80", NULL, 6000));
    int64_t lease = ((ks_kv *)ok(ks_get(other, t("svc/10.0.0.1:80"))))->lease;
    ks_registration_status *status = keep(ks_registration_look(registration, &error));
    ok(ks_lease_revoke(other, lease));
    while (!status->registered || status->loss == KS_LOSS_NONE) {
        status = ok(ks_registration_changed(registration, status));
    }
    check(((ks_kv *)ok(ks_get(other, t("svc/10.0.0.1:80"))))->lease != lease);
    ok(ks_withdraw(registration));
    check(ok(ks_get(other, t("svc/10.0.0.1:80"))) == NULL);
    fails(KS_ERROR_KIND_CLOSED, ks_withdraw(registration));
}

/* The next notice of a subscription. */
static const ks_cache_notice *news(ks_subscription *subscription, ks_cache_notice_kind kind) {
    ks_cache_notices *notices = ok(ks_subscription_next(subscription, 1));
    check(notices->len == 1 && notices->notices->kind == (int)kind);
    return notices->notices;
}

void a_cache_is_in_step_with_the_store(void) {
    ok(ks_put(other, t("cfg/a"), t("1"), NULL));
    ks_cache *cache = ok(ks_cache_open(client, ks_prefix(t("cfg/")), 0));
    ks_kv *kv = keep(ks_cache_get(cache, t("cfg/a"), &error));
    check(same(kv->value, "1") && ks_cache_get(cache, t("cfg/b"), &error) == NULL && error == NULL);
    ks_subscription *subscription = keep(ks_cache_subscribe(cache, &error));
    const ks_cache_notice *notice = news(subscription, KS_CACHE_NOTICE_KIND_STATE);
    check(notice->kvs_len == 1 && same(notice->kvs[0].value, "1"));

    ks_put_result *written = ok(ks_put(other, t("cfg/b"), t("2"), NULL));
    ok(ks_cache_reach(cache, written->header.revision));
    kv = keep(ks_cache_get(cache, t("cfg/b"), &error));
    notice = news(subscription, KS_CACHE_NOTICE_KIND_CHANGES);
    check(same(kv->value, "2") && notice->events_len == 1 && same(notice->events[0].kv.value, "2"));

    ok(ks_put(other, t("cfg/b"), t("3"), NULL));
    check(number(ok(ks_cache_sync(cache))) > written->header.revision);
    ks_cache_view *view = keep(ks_cache_range(cache, ks_prefix(t("cfg/")), &error));
    check(view->revision > written->header.revision && view->len == 2 && same(view->kvs[1].value, "3"));
    ks_lag *lag = keep(ks_cache_lag(cache, &error));
    check(lag->connected && lag->revision >= view->revision);

    check(ks_subscription_cancel(subscription) && ok(ks_subscription_next(subscription, 1)) == NULL);
    check(ks_cache_close(cache));
    check(ks_cache_get(cache, t("cfg/a"), &error) == NULL && failed_with(KS_ERROR_KIND_CLOSED));
    fails(KS_ERROR_KIND_CLOSED, ks_cache_sync(cache));
}
