//! `keystead status`: asks each member of a Keystead or etcd cluster for its status and its
//! metrics, and reports whether the cluster is healthy, and if not, what to do. It only reads, and
//! needs no quorum.
//!
//! ```text
//!   collect, probe, hashes ─► cluster, status, metrics ─► verdict, certificates, comparison, evidence ─► Report
//! ```
//!
//! The web UI has the same verdict in `server/web-ui/web/model/verdict.js`. `tests/verdicts.json`
//! tests both. A browser does not know the user's endpoints, so `keystead ui` gives it the findings
//! of [`compare_endpoints`].

mod certificates;
mod check;
mod client_certificates;
mod cluster;
mod collect;
mod comparison;
mod conditions;
mod evidence;
mod finding;
mod formatting;
mod hashes;
mod metrics;
mod probe;
mod quorum;
mod scrape;
mod status;
mod verdict;

use std::time::{SystemTime, UNIX_EPOCH};

use keystead_client::{ConnectOptions, Kind};

pub use certificates::{PROFILE_ADVICE, tells_of_ended_certificate, tells_of_missing_profile};
pub use check::{Check, Subject};
pub use cluster::{Cluster, Member, Reachability, Space};
pub use collect::may_call;
pub use comparison::Endpoint;
pub use finding::{Finding, Severity};
pub use formatting::percent;
pub use metrics::Metrics;
pub use scrape::scrape;
pub use status::{Alarm, Role, Status};
pub use verdict::findings;

use crate::collect::Scope;

/// The state of a cluster, and the verdict on it.
#[derive(Debug)]
pub struct Report {
    /// The worst one comes first. There is always one.
    pub findings: Vec<Finding>,
    /// None if no endpoint returned its status.
    pub cluster: Option<Cluster>,
}

impl Report {
    /// Examines the cluster at these endpoints. If no member responds, that is reported as a
    /// finding, not as an error.
    ///
    /// # Errors
    /// An endpoint is invalid, or the cluster refuses the user.
    pub async fn of(options: &ConnectOptions) -> keystead_client::Result<Report> {
        let (cluster, failures) = collect::cluster_state(options, Scope::Data).await;
        let mut findings = Vec::from_iter(certificates::refusals(&failures));
        if let Some(cluster) = &cluster {
            findings.extend(certificates::own(&options.tls, SystemTime::now()));
            let now = SystemTime::now().duration_since(UNIX_EPOCH);
            let mut others = verdict::findings(cluster, now.unwrap_or_default().as_secs_f64());
            others.retain(|it| findings.is_empty() || it.severity != Severity::Good);
            findings.extend(others);
            findings.sort_by_key(|it| it.severity);
        } else if findings.is_empty() {
            let mistakes = [
                Kind::InvalidArgument,
                Kind::Unauthenticated,
                Kind::PermissionDenied,
            ];
            if let Some(mistake) = failures.iter().find(|it| mistakes.contains(&it.kind)) {
                return Err(mistake.clone());
            }
            findings.push(verdict::without_status(&failures));
        }
        Ok(Report { findings, cluster })
    }

    /// Whether the cluster is known to be healthy. A client certificate may still expire soon.
    pub fn is_healthy(&self) -> bool {
        self.findings.iter().any(|it| it.severity == Severity::Good)
    }
}

/// The findings that a browser cannot make: about endpoints that belong to different clusters, and
/// about members that accept connections and do not respond. It compares no data, so it is cheap
/// enough to repeat.
pub async fn compare_endpoints(options: &ConnectOptions) -> Vec<Finding> {
    let (cluster, failures) = collect::cluster_state(options, Scope::Primary).await;
    let Some(cluster) = cluster else {
        // The user may log in only in the browser.
        let failure = failures.iter().find(|it| it.kind != Kind::Unauthenticated);
        let finding = Finding::new(Severity::Neutral, "The endpoints could not be compared.");
        return Vec::from_iter(failure.map(|it| finding.advise(format!("Cause: {}.", it.message))));
    };
    let refusing = cluster.members.iter().filter(|it| it.failure.is_some());
    let mut findings = comparison::findings(&cluster.endpoints, &cluster.silent);
    findings.extend(refusing.filter_map(verdict::absence));
    findings
}

/// The finding that the endpoints belong to several clusters that accept writes, if they do.
pub async fn split_brain(options: &ConnectOptions) -> Option<Finding> {
    let (cluster, _) = collect::cluster_state(options, Scope::Primary).await;
    comparison::split_brain(&comparison::clusters(&cluster?.endpoints))
}

/// The members of the cluster at these endpoints, without a comparison of their data. Among several
/// clusters, it chooses one that is not a primary.
///
/// # Errors
/// The failures of the endpoints, if none has reported its status.
pub async fn standby(options: &ConnectOptions) -> Result<Cluster, Vec<keystead_client::Error>> {
    let (cluster, failures) = collect::cluster_state(options, Scope::Standby).await;
    cluster.ok_or(failures)
}
