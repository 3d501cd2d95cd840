//! The metrics `keystead_memory_*`: the parts of the memory budget.

use keystead_metrics::Families;

use crate::budget::Pool;
use crate::member::local_member::LocalMember;

pub(super) fn collect(member: &LocalMember, families: &mut Families) {
    let parts = || {
        let parts = member.budget.parts().into_iter();
        parts.map(|(name, pool)| ([("part", name.to_owned())], pool))
    };
    let mut gauges = |name, help, read: fn(&Pool) -> usize| {
        let series = parts().map(|(labels, pool)| (labels, read(pool) as f64));
        families.gauges(name, help, series);
    };
    gauges(
        "keystead_memory_budget_bytes",
        "Size of each pool of the memory budget.",
        Pool::limit_bytes,
    );
    gauges(
        "keystead_memory_used_bytes",
        "Bytes in use in each pool of the memory budget.",
        Pool::used_bytes,
    );
    gauges(
        "keystead_memory_waiting_calls",
        "Number of calls waiting for memory from each pool of the memory budget.",
        Pool::waiting,
    );
    families.counters(
        "keystead_memory_refusals_total",
        "Calls and watchers that did not fit in a pool of the memory budget.",
        parts().map(|(labels, pool)| (labels, pool.refusals())),
    );
    families.counter(
        "keystead_memory_shortened_pages_total",
        "Ranges that returned fewer keys than their limit, because more did not fit in the memory budget.",
        member.metrics.shortened_pages.get(),
    );
    families.counters(
        "keystead_memory_stalled_clients_total",
        "Calls and connections that were terminated because they stalled while a pool of the memory budget was \
         exhausted.",
        parts().map(|(labels, pool)| (labels, pool.stalls())),
    );
}
