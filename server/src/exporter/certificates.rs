//! Metrics for the validity periods of the certificates of the member, its CAs and its clients, for
//! failed reloads, and for the revocations that the member enforces.

use keystead_metrics::Families;
use keystead_tls::{ReloadStatus, Revocations, Validity};

pub(super) fn collect(
    certificates: &[Validity],
    reloads: &[ReloadStatus],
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
    families.gauges(
        "keystead_certificate_reload_failed",
        "Whether a changed certificate, its key, a CA file or a revocation list cannot be used (1) or is in use (0).",
        reloads.iter().map(|it| ([("file", it.file.display().to_string())], f64::from(it.has_failed))),
    );
    families.gauges(
        "keystead_peer_certificate_revoked",
        "1 for each other member whose latest handshake with this one had a revoked certificate.",
        revocations
            .refused_members()
            .into_iter()
            .map(|name| ([("name", name)], 1.0)),
    );
    families.gauge(
        "keystead_certificate_revocations",
        "Number of certificate revocations made with `keystead cert` that this member enforces.",
        revocations.count() as f64,
    );
}

pub(super) fn collect_clients(certificates: &[Validity], families: &mut Families) {
    let series = |time_secs: fn(&Validity) -> i64| {
        let all = certificates.iter();
        all.map(move |it| ([("user", it.subject.clone())], time_secs(it) as f64))
    };
    families.gauges(
        "keystead_client_certificate_expiry_timestamp_seconds",
        "Earliest expiry time among the certificates of a user's open and recent connections.",
        series(|it| it.end_secs),
    );
    families.gauges(
        "keystead_client_certificate_start_timestamp_seconds",
        "Start of the validity period of the user's certificate that expires first.",
        series(|it| it.start_secs),
    );
}
