//! When the member's certificates and authorities begin and end, and how many revocations it enforces.

use keystead_metrics::Families;
use keystead_tls::{Revocations, Validity};

pub(super) fn collect(
    certificates: &[Validity],
    revocations: &Revocations,
    families: &mut Families,
) {
    let series = |time_secs: fn(&Validity) -> i64| {
        certificates.iter().map(move |it| {
            let labels = [
                ("file", it.file.display().to_string()),
                ("subject", it.subject.clone()),
            ];
            (labels, time_secs(it) as f64)
        })
    };
    families.gauges(
        "keystead_certificate_expiry_timestamp_seconds",
        "When a certificate or an authority that this member uses ends.",
        series(|it| it.end_secs),
    );
    families.gauges(
        "keystead_certificate_start_timestamp_seconds",
        "When a certificate or an authority that this member uses began to be valid.",
        series(|it| it.start_secs),
    );
    families.gauge(
        "keystead_certificate_revocations",
        "The revocations of `keystead cert` that this member enforces.",
        revocations.count() as f64,
    );
}
