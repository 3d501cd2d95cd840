//! The metrics `etcd_debugging_lease_*`: granted, revoked and renewed leases. Also
//! `keystead_keepalives_*`.

use keystead_metrics::{Families, Unit};

use crate::lease::LeaseMetrics;

pub(super) fn collect(leases: &LeaseMetrics, families: &mut Families) {
    for (name, help, count) in [
        (
            "etcd_debugging_lease_granted_total",
            "The total number of granted leases.",
            &leases.granted,
        ),
        (
            "etcd_debugging_lease_revoked_total",
            "The total number of revoked leases.",
            &leases.revoked,
        ),
        (
            "etcd_debugging_lease_renewed_total",
            "The number of renewed leases seen by the leader.",
            &leases.renewed,
        ),
        (
            "etcd_debugging_server_lease_expired_total",
            "The total number of expired leases.",
            &leases.expired,
        ),
        (
            "keystead_keepalives_refused_total",
            "Keepalive streams that this member refused, or closed because it could not renew a lease.",
            &leases.keepalives_refused,
        ),
        (
            "keystead_keepalives_delayed_total",
            "Keepalives to which this member responded after more than half an election timeout.",
            &leases.keepalives_delayed,
        ),
    ] {
        families.counter(name, help, count.get());
    }
    families.histogram(
        "etcd_debugging_lease_ttl_total",
        "Bucketed histogram of lease TTLs.",
        Unit::AsCounted,
        &leases.ttls_secs.read(),
    );
}
