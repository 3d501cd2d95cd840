//! Logs and counts the keepalives that this member refuses or delays. Their clients retry silently
//! until a lease expires, so only the member can show the cause.

use std::fmt::Display;
use std::time::Duration;

use crate::lease::Lessor;
use crate::net::grpc::Metadata;

#[cold]
pub(crate) fn report_refused(lessor: &Lessor, metadata: &Metadata, refusal: &dyn Display) {
    lessor.metrics().keepalives_refused.add(1);
    tracing::warn!(
        remote = metadata.address.map(|address| address.to_string()),
        error = %refusal,
        "refused a client's keepalives"
    );
}

#[cold]
pub(crate) fn report_delayed(lessor: &Lessor, metadata: &Metadata, count: usize, took: Duration) {
    lessor.metrics().keepalives_delayed.add(count as u64);
    tracing::warn!(
        remote = metadata.address.map(|address| address.to_string()),
        count,
        ?took,
        "delayed a client's keepalives"
    );
}
