/* Watches. */
#include "scenarios.h"

#include <poll.h>

/* A watch whose notices are taken one by one, although the library returns all that have arrived. */
struct notices {
    ks_watcher *watcher;
    const ks_notices *taken;
    size_t next;
};

static const ks_notice *next(struct notices *from) {
    if (from->taken == NULL || from->next == from->taken->len) {
        from->taken = ok(ks_watch_next(from->watcher, 1));
        from->next = 0;
        check(from->taken != NULL && from->taken->len > 0);
    }
    return &from->taken->notices[from->next++];
}

static struct notices watch(ks_client *here, ks_keys keys, const ks_watch_options *options) {
    return (struct notices){.watcher = ok(ks_watch(here, keys, options))};
}

/* The changes of the next notice, which must be of one revision. */
static const ks_event *changes(struct notices *from, size_t expected) {
    const ks_notice *notice = next(from);
    check(notice->kind == KS_NOTICE_KIND_EVENTS && notice->events_len == expected && notice->last);
    return notice->events;
}

/* Cancels a call for the next notice while its result waits in a queue. */
static void cancel_when_answered(ks_watcher *watcher) {
    ks_queue *queue = keep(ks_queue_new(&error));
    ks_call *call = ks_watch_next(watcher, 1);
    check(ks_submit(call, queue, 0, &error));
    struct pollfd answered = {.fd = ks_queue_descriptor(queue), .events = POLLIN};
    check(poll(&answered, 1, 60000) == 1);
    check(ks_cancel(call));
}

void a_watch_tells_every_change_in_order(void) {
    struct notices told = watch(client, ks_prefix(t("k/")), OPTIONS(ks_watch_options, .prev_kv = true));
    ok(ks_put(client, t("k/a"), t("1"), NULL));
    ok(ks_put(client, t("k/a"), t("2"), NULL));
    ok(ks_delete(client, ks_key(t("k/a")), NULL));
    const ks_event *first = changes(&told, 1), *second = changes(&told, 1);
    cancel_when_answered(told.watcher);
    const ks_event *third = changes(&told, 1);
    check(first->kind == KS_EVENT_KIND_PUT && same(first->kv.value, "1") && first->prev_kv == NULL);
    check(second->kind == KS_EVENT_KIND_PUT && same(second->kv.value, "2") && same(second->prev_kv->value, "1"));
    check(third->kind == KS_EVENT_KIND_DELETE && same(third->kv.key, "k/a") && third->kv.value.len == 0);
    ks_lag *lag = keep(ks_watch_lag(told.watcher, &error));
    check(lag->connected && lag->revision >= third->kv.mod_revision);
    check(ks_wait(ks_watch_next(told.watcher, 1), 50, &error) == NULL && failed_with(KS_ERROR_KIND_DEADLINE_EXCEEDED));
    check(ks_watch_cancel(told.watcher) && ok(ks_watch_next(told.watcher, 1)) == NULL);
}

void progress_is_told_to_those_who_ask(void) {
    struct notices told = watch(client, ks_key(t("k")), OPTIONS(ks_watch_options, .progress = true));
    ks_put_result *written = ok(ks_put(client, t("k"), t("1"), NULL));
    const ks_notice *last = NULL;
    while (last == NULL || last->kind != KS_NOTICE_KIND_EVENTS) {
        ks_notices *notices = ok(ks_watch_next(told.watcher, 1000));
        check(notices->len > 0);
        last = &notices->notices[notices->len - 1];
        check(last->kind == KS_NOTICE_KIND_EVENTS || last->kind == KS_NOTICE_KIND_PROGRESS);
    }
    check(last->revision >= written->header.revision);
}

void requested_progress_follows_the_earlier_changes(void) {
    struct notices told = watch(client, ks_key(t("k")), NULL);
    ok(ks_put(client, t("k"), t("1"), NULL));
    ks_put_result *written = ok(ks_put(client, t("other"), t("1"), NULL));
    int64_t revision = number(ok(ks_watch_request_progress(told.watcher)));
    check(revision >= written->header.revision);
    changes(&told, 1);
    const ks_notice *progress = next(&told);
    check(progress->kind == KS_NOTICE_KIND_PROGRESS && progress->revision >= revision);
}

void history_that_is_gone_is_told_as_the_state(void) {
    ks_put_result *first = ok(ks_put(client, t("k"), t("1"), NULL));
    ks_put_result *last = ok(ks_put(client, t("k"), t("2"), NULL));
    ok(ks_compact(client, last->header.revision, false));
    int64_t from = first->header.revision;
    struct notices told = watch(client, ks_key(t("k")), OPTIONS(ks_watch_options, .start_revision = from));
    const ks_notice *reset = next(&told);
    check(reset->kind == KS_NOTICE_KIND_RESET && reset->cause == KS_RESET_CAUSE_COMPACTED && reset->page == 0 && reset->last);
    check(reset->kvs_len == 1 && same(reset->kvs[0].value, "2"));
    told = watch(client, ks_key(t("k")), OPTIONS(ks_watch_options, .start_revision = from, .on_gap = KS_ON_GAP_FAIL));
    fails(KS_ERROR_KIND_COMPACTED, ks_watch_next(told.watcher, 1));
}

void a_restart_below_an_idle_watch_loses_nothing(void) {
    ks_server *server = own_server();
    ks_client *here = connect_to(server);
    struct notices told = watch(here, ks_prefix(t("k/")), NULL);
    ok(ks_put(here, t("k/1"), t("before"), NULL));
    check(same(changes(&told, 1)->kv.key, "k/1"));
    check(ks_server_kill(server, &error));
    const ks_notice *notice = next(&told);
    check(notice->kind == KS_NOTICE_KIND_DISCONNECTED && notice->error->message[0] != 0);
    check(ks_server_restart(server, &error));
    ok(ks_put(here, t("k/2"), t("after"), NULL));
    bool resumed = false;
    while ((notice = next(&told))->kind != KS_NOTICE_KIND_EVENTS) {
        resumed |= notice->kind == KS_NOTICE_KIND_RESUMED;
    }
    check(resumed && notice->events_len == 1 && same(notice->events[0].kv.key, "k/2"));
}

void what_differs_is_told_to_those_who_ask(void) {
    ks_server *server = own_server();
    ks_client *here = connect_to(server);
    struct notices told = watch(here, ks_prefix(t("k/")), OPTIONS(ks_watch_options, .state_first = true, .on_gap = KS_ON_GAP_DIFF));
    check(next(&told)->kind == KS_NOTICE_KIND_RESET);
    ok(ks_put(here, t("k/a"), t("1"), NULL));
    ok(ks_put(here, t("k/b"), t("1"), NULL));
    changes(&told, 1);
    changes(&told, 1);
    /* The history is compacted in the moment in which the server is back, before the watch is. */
    check(ks_server_kill(server, &error) && next(&told)->kind == KS_NOTICE_KIND_DISCONNECTED);
    check(ks_server_restart(server, &error));
    ok(ks_delete(here, ks_key(t("k/a")), NULL));
    ks_put_result *last = ok(ks_put(here, t("k/b"), t("2"), NULL));
    ok(ks_compact(here, last->header.revision, false));
    /* Whether the watch was faster than the compaction or not: it tells each change, and no key that did not change. */
    size_t seen = 0;
    while (seen < 2) {
        const ks_notice *notice = next(&told);
        for (size_t each = 0; each < notice->events_len; each++, seen++) {
            const ks_event *event = &notice->events[each];
            check(event->kind == KS_EVENT_KIND_DELETE ? same(event->kv.key, "k/a") : same(event->kv.value, "2"));
        }
    }
}

void a_slow_reader_costs_no_memory(void) {
    enum { EVENTS = 60, VALUE = 10000, BUFFER = 100000 };
    static char value[VALUE];
    char key[16];
    struct notices told = watch(client, ks_prefix(t("k/")), OPTIONS(ks_watch_options, .buffer_bytes = BUFFER));
    for (int number = 0; number < EVENTS; number++) {
        snprintf(key, sizeof key, "k/%03d", number);
        ok(ks_put(other, t(key), (ks_bytes){value, VALUE}, NULL));
    }
    size_t buffered = 0;
    while (buffered == 0) {
        ks_lag *lag = keep(ks_watch_lag(told.watcher, &error));
        buffered = lag->buffered_bytes;
    }
    check(buffered < 3 * BUFFER);
    for (int number = 0; number < EVENTS;) {
        const ks_notice *notice = next(&told);
        for (size_t each = 0; each < notice->events_len; each++, number++) {
            snprintf(key, sizeof key, "k/%03d", number);
            check(same(notice->events[each].kv.key, key));
        }
    }
}
