//! The metrics `etcd_debugging_lease_*`: granted, revoked and renewed leases.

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
