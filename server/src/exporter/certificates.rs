//! Metrics for the validity periods of the member's certificates and CA certificates, and for the revocations that it
//! enforces.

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
        "Expiry time of a certificate or CA certificate that this member uses.",
        series(|it| it.end_secs),
    );
    families.gauges(
        "keystead_certificate_start_timestamp_seconds",
        "Start of the validity period of a certificate or CA certificate that this member uses.",
        series(|it| it.start_secs),
    );
    families.gauge(
        "keystead_certificate_revocations",
        "Number of certificate revocations made with `keystead cert` that this member enforces.",
        revocations.count() as f64,
    );
}
