//! The findings about certificates that have expired, expire soon or cannot be reloaded. It reads
//! the members' metrics and this client's own files, so of etcd's certificates it knows only those
//! that have made a connection fail.

use std::time::{SystemTime, UNIX_EPOCH};

use keystead_client::{Error, Tls};
use keystead_tls::{Expiry, Validity};

use crate::cluster::{Cluster, Member};
use crate::finding::{Finding, Severity};
use crate::formatting::{distinct, duration, list};

const EXPIRY: &str = "keystead_certificate_expiry_timestamp_seconds";
const START: &str = "keystead_certificate_start_timestamp_seconds";
const RELOAD_FAILED: &str = "keystead_certificate_reload_failed";
const REVOKED: &str = "keystead_peer_certificate_revoked";

const RENEW: &str = "keystead cert renew DIRECTORY   # the directory created by keystead init";
/// What a failed handshake says of the member's certificate, and of the client's.
const ENDED: [&str; 2] = ["has expired on", "certificate as expired"];
/// What a connection says without TLS, without the CA of `keystead init`, and without a client
/// certificate.
const WITHOUT_PROFILE: [&str; 3] = [
    "does not serve clients in plain text",
    "unknown authority \"Keystead clients",
    "requires a certificate",
];

/// The advice if an error [tells of a missing profile](tells_of_missing_profile).
pub const PROFILE_ADVICE: &str = "`keystead init` clusters need a profile: add --profile DIRECTORY/admin or set KEYSTEAD_PROFILE; \
                                  other clusters with TLS need --cacert, and perhaps --cert and --key";

/// The warning begins this long before expiry, or a third of the certificate's life if that is
/// shorter.
pub(crate) const NOTICE_SECS: f64 = 30.0 * 86400.0;

struct Certificate<'a> {
    member: &'a str,
    file: &'a str,
    subject: &'a str,
    left_secs: f64,
}

/// One finding for expired certificates, and one for those that expire soon. Each identifies the
/// earliest expiry. Then one for each member with a failed reload.
pub(crate) fn findings(cluster: &Cluster, now_secs: f64) -> Vec<Finding> {
    let members = cluster.members.iter();
    let mut due = Vec::from_iter(members.flat_map(|member| due_at(member, now_secs)));
    due.sort_by(|a, b| a.left_secs.total_cmp(&b.left_secs));
    let (ended, ending) = due.split_at(due.partition_point(|it| it.left_secs <= 0.0));
    let expiries = [ended, ending].into_iter().filter_map(finding);
    expiries
        .chain(cluster.members.iter().filter_map(failed_reload))
        .collect()
}

/// Whether a member is cut off because another one refuses its certificate. Its own view does not
/// count: it may never have received the revocation.
pub(crate) fn is_revoked(cluster: &Cluster, member: &Member) -> bool {
    let metrics = cluster.members.iter().filter_map(|it| it.metrics.as_ref());
    let mut refused = metrics.flat_map(|it| it.samples(REVOKED));
    let is_cut_off = member
        .status
        .as_ref()
        .is_none_or(|it| it.response.leader == 0);
    is_cut_off && refused.any(|it| it.label("name") == member.name)
}

pub(crate) fn revocations(cluster: &Cluster) -> impl Iterator<Item = Finding> {
    let revoked = cluster.members.iter().filter(|it| is_revoked(cluster, it));
    revoked.map(|Member { name, .. }| {
        let sentence = format!("The certificate of {name} is revoked, so the other members refuse it.");
        let advice = "Give it new keys and copy them to its host, which needs no restart. Or remove the member.";
        let renew = format!("keystead cert renew DIRECTORY {name} --new-keys");
        Finding::new(Severity::Bad, sentence).advise(advice).run(&renew)
    })
}

fn failed_reload(member: &Member) -> Option<Finding> {
    let samples = member.metrics.as_ref()?.samples(RELOAD_FAILED);
    let files = Vec::from_iter(
        samples
            .filter(|it| it.value > 0.0)
            .map(|it| it.label("file")),
    );
    let sentence = format!(
        "{} cannot reload its certificate files: {}.",
        member.name,
        files.join(", ")
    );
    let advice = "The previous ones stay in use, but a restart would fail. Copy each certificate together with its key; \
                  the member's log has the cause.";
    (!files.is_empty()).then(|| Finding::new(Severity::Warning, sentence).advise(advice))
}

/// The finding for this client's own certificate, if that expires soon. An expired one makes
/// connections fail.
pub(crate) fn own(tls: &Tls, now: SystemTime) -> Option<Finding> {
    let file = &tls.identity.as_ref()?.certificate;
    let chain = Validity::read(file).ok()?.into_iter();
    let due = chain.filter(|it| it.expiry(now) == Expiry::Near);
    let first = due.min_by_key(|it| it.end_secs)?;
    finding(&[Certificate {
        member: "this client",
        file: &file.to_string_lossy(),
        subject: &first.subject,
        left_secs: first.end_secs as f64 - now.duration_since(UNIX_EPOCH).ok()?.as_secs_f64(),
    }])
}

fn due_at(member: &Member, now_secs: f64) -> Vec<Certificate<'_>> {
    let Some(metrics) = &member.metrics else {
        return Vec::new();
    };
    let due = metrics.samples(EXPIRY).filter_map(|expiry| {
        let (file, subject) = (expiry.label("file"), expiry.label("subject"));
        let mut starts = metrics.samples(START);
        let start = starts.find(|it| it.label("file") == file && it.label("subject") == subject);
        let life_secs = expiry.value - start.map_or(0.0, |it| it.value);
        let left_secs = expiry.value - now_secs;
        (left_secs <= NOTICE_SECS.min(life_secs / 3.0)).then_some(Certificate {
            member: &member.name,
            file,
            subject,
            left_secs,
        })
    });
    due.collect()
}

fn finding(certificates: &[Certificate]) -> Option<Finding> {
    let (first, others) = certificates.split_first()?;
    let time = duration(first.left_secs.abs());
    let (severity, when, too) = match first.left_secs <= 0.0 {
        true => (Severity::Bad, format!("expired {time} ago"), "Also expired"),
        false => (
            Severity::Warning,
            format!("expires in {time}"),
            "Also expiring",
        ),
    };
    let Certificate {
        member,
        file,
        subject,
        ..
    } = first;
    let mut advice = format!("Renew {file}: new connections cannot use an expired certificate.");
    if !others.is_empty() {
        let members = list(distinct(others.iter().map(|it| it.member)));
        advice += &format!(" {too}: {} more on {members}.", others.len());
    }
    let sentence = format!("The certificate {subject} on {member} {when}.");
    let finding = Finding::new(severity, sentence).advise(advice);
    Some(finding.run(RENEW))
}

/// Whether an error says that a connection has failed because this side's certificate or the
/// member's has expired.
pub fn tells_of_ended_certificate(message: &str) -> bool {
    message.contains("certificate") && ENDED.iter().any(|text| message.contains(text))
}

/// Whether an error says that the member expects TLS, a CA or a certificate that this client was
/// not given.
pub fn tells_of_missing_profile(message: &str) -> bool {
    WITHOUT_PROFILE.iter().any(|text| message.contains(text))
}

/// The finding for connections that failed because of an expired certificate. Metrics cannot be
/// read in that case.
pub(crate) fn refusals(failures: &[Error]) -> Option<Finding> {
    let messages = failures.iter().map(|it| it.message.as_str());
    let refused = Vec::from_iter(messages.filter(|it| tells_of_ended_certificate(it)));
    let advice = "Renew it and copy it into place, which needs no restart. If it should be valid, check the clocks.";
    let finding = Finding::new(
        Severity::Bad,
        "A certificate has expired, so connections fail.",
    );
    let finding = finding.advise(format!("{}\n{advice}", refused.join("\n")));
    (!refused.is_empty()).then(|| finding.run(RENEW))
}
