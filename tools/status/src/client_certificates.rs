//! The findings about the certificates that clients have shown to the members.

use crate::certificates::NOTICE_SECS;
use crate::cluster::Cluster;
use crate::finding::{Finding, Severity};
use crate::formatting::{distinct, duration, list};

const EXPIRY: &str = "keystead_client_certificate_expiry_timestamp_seconds";
const START: &str = "keystead_client_certificate_start_timestamp_seconds";

const ADVICE: &str = "Renew it and copy it to its clients, which cannot reconnect with an \
                      expired one. If this warning stays, disconnect them to check the new one.";

/// The finding for connected clients whose certificates have expired.
pub(crate) fn expired(cluster: &Cluster, now_secs: f64) -> Option<Finding> {
    finding(due(cluster, now_secs).filter(|(_, left_secs)| *left_secs <= 0.0))
}

/// The finding for certificates that expire soon. It does not make the cluster unhealthy.
pub(crate) fn expiring(cluster: &Cluster, now_secs: f64) -> Option<Finding> {
    finding(due(cluster, now_secs).filter(|(_, left_secs)| *left_secs > 0.0))
}

/// The user and the remaining seconds of each certificate that must be renewed.
fn due(cluster: &Cluster, now_secs: f64) -> impl Iterator<Item = (&str, f64)> {
    let all = cluster.members.iter().filter_map(|it| it.metrics.as_ref());
    all.flat_map(move |metrics| {
        metrics.samples(EXPIRY).filter_map(move |expiry| {
            let user = expiry.label("user");
            let start = metrics.samples(START).find(|it| it.label("user") == user);
            let life_secs = expiry.value - start.map_or(0.0, |it| it.value);
            let left_secs = expiry.value - now_secs;
            (left_secs <= NOTICE_SECS.min(life_secs / 3.0)).then_some((user, left_secs))
        })
    })
}

fn finding<'a>(due: impl Iterator<Item = (&'a str, f64)>) -> Option<Finding> {
    let mut due = Vec::from_iter(due);
    due.sort_by(|a, b| a.1.total_cmp(&b.1));
    let (user, left_secs) = *due.first()?;
    let time = duration(left_secs.abs());
    let when = match left_secs <= 0.0 {
        true => format!("expired {time} ago"),
        false => format!("expires in {time}"),
    };
    let advice = match &distinct(due.iter().map(|it| it.0))[1..] {
        [] => ADVICE.to_owned(),
        others => format!("{ADVICE} Also affected: {}.", list(others)),
    };
    let sentence = format!("The client certificate of {user} {when}.");
    let finding = Finding::new(Severity::Warning, sentence)
        .advise(advice)
        .run("keystead cert renew DIRECTORY USER   # the directory created by keystead init")
        .run("keystead top disconnect --of-user USER");
    Some(finding)
}
