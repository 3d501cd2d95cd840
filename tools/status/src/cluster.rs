//! The collected state of a cluster, and the figures that follow from it.

use keystead_checklist::{Checklist, Outcome};

use crate::check::Check;
use crate::comparison::Endpoint;
use crate::metrics::Metrics;
use crate::status::Status;

/// A cluster, as seen through one of its members.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// The status of that member.
    pub status: Status,
    /// All members, by name. A learner lists only itself.
    pub members: Vec<Member>,
    /// All addresses that responded, also those of other clusters. That member's comes first.
    pub endpoints: Vec<Endpoint>,
    /// The user's endpoints that did not respond, and are not client URLs of members.
    pub silent: Vec<String>,
    /// What was read from each member, and why the rest was not.
    pub checklist: Checklist<Check>,
}

/// A member.
#[derive(Clone, Debug)]
pub struct Member {
    /// Its id.
    pub id: u64,
    /// Its name, or its id if it has none yet.
    pub name: String,
    /// Its client URLs.
    pub urls: Vec<String>,
    /// Whether it has no vote.
    pub is_learner: bool,
    /// Whether the member responds.
    pub state: Reachability,
    /// The error of a silent member whose client URL accepts connections.
    pub failure: Option<String>,
    /// The member's status, if it responds.
    pub status: Option<Status>,
    /// Its metrics, if it serves them at its client URL.
    pub metrics: Option<Metrics>,
    /// How many committed entries it has not applied.
    pub lag_entries: Option<u64>,
}

/// Whether a member responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reachability {
    /// The member responds.
    Up,
    /// Its peers reach it, and its client URLs accept no connection from here.
    Connected,
    /// Its peers have a connection to it, but it does not report its status although other members
    /// do, or although it accepts connections.
    Silent,
    /// The member does not respond, and is not known to have a connection to its peers.
    Down,
    /// It was added, and has never run.
    Unstarted,
}

/// The space of the fullest member.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    /// The size of its file.
    pub file_bytes: u64,
    /// The part of the file that is in use.
    pub used_bytes: u64,
    /// What counts against the quota.
    pub counted_bytes: u64,
    /// The quota, if there is one.
    pub quota_bytes: Option<u64>,
}

impl Member {
    /// The outcome of any check of a member that does not respond.
    pub fn absence(&self) -> Outcome {
        let cause = match (self.state, &self.failure) {
            (Reachability::Connected, _) => {
                let cause = "this machine has no route to it, but its peers are connected to it";
                return Outcome::Excused(cause.to_owned());
            }
            (_, Some(failure)) => failure,
            (Reachability::Down, _) => "it is down",
            (Reachability::Unstarted, _) => "it has not started",
            (Reachability::Up | Reachability::Silent, _) => "it does not respond",
        };
        Outcome::Failed(cause.to_owned())
    }

    /// Whether it is known to run a release that does not enforce the revocations of
    /// `keystead cert`.
    pub fn ignores_revocations(&self) -> bool {
        let metrics = self.metrics.as_ref();
        metrics.is_some_and(|it| it.value("keystead_certificate_revocations").is_none())
    }
}

impl Cluster {
    /// The name of a member, or its id if it is not listed.
    pub fn name_of(&self, id: u64) -> String {
        let member = self.members.iter().find(|member| member.id == id);
        member.map_or_else(|| format!("{id:x}"), |member| member.name.clone())
    }

    /// The address at which a member has responded.
    pub fn address_of(&self, member: &Member) -> Option<&str> {
        let first = self.endpoints.first()?;
        let is_its = |it: &&Endpoint| it.id() == member.id && first.shares_cluster_with(it);
        Some(&self.endpoints.iter().find(is_its)?.address)
    }

    /// The id of the leader. `None` also if it is down, because its followers still report it for a
    /// while.
    pub fn leader(&self) -> Option<u64> {
        let id = self.status.response.leader;
        let is_down = |it: &Member| it.id == id && it.state == Reachability::Down;
        (id != 0 && !self.members.iter().any(is_down)).then_some(id)
    }

    /// The revision at which the members' data was hashed for a comparison, if it was.
    pub fn compared_revision(&self) -> Option<i64> {
        let first = self.endpoints.first()?;
        let own = self
            .endpoints
            .iter()
            .filter(|it| first.shares_cluster_with(it));
        let mut hashes = own.filter_map(|it| it.hash);
        let one = hashes.next()?;
        let is_comparable = hashes.any(|it| it.compact_revision == one.compact_revision);
        is_comparable.then_some(one.revision)
    }

    /// The space of the fullest member.
    pub fn space(&self) -> Space {
        let mut fullest = &self.status.response;
        for Status { response, .. } in self.members.iter().flat_map(|it| &it.status) {
            if response.db_size_bytes > fullest.db_size_bytes {
                fullest = response;
            }
        }
        let file_bytes = fullest.db_size_bytes.unsigned_abs();
        let used_bytes = fullest.db_size_in_use_bytes.unsigned_abs();
        let metrics = self.metrics().next();
        let quota_bytes = match self.status.response.db_size_quota_bytes {
            // etcd 3.5 has it only in its metrics.
            0 => metrics.and_then(|it| Some(it.value("etcd_server_quota_backend_bytes")? as u64)),
            bytes => u64::try_from(bytes).ok(),
        };
        // etcd counts its whole file against the quota, and Keystead only the part that is in use.
        let is_etcd = metrics.is_some_and(|it| !it.are_of_keystead());
        Space {
            file_bytes,
            used_bytes,
            counted_bytes: if is_etcd { file_bytes } else { used_bytes },
            quota_bytes: quota_bytes.filter(|bytes| *bytes > 0),
        }
    }

    pub(crate) fn metrics(&self) -> impl Iterator<Item = &Metrics> {
        self.members.iter().flat_map(|member| &member.metrics)
    }

    /// The highest value that a member has for a metric.
    pub(crate) fn highest(&self, metric: &str) -> Option<f64> {
        let values = self.metrics().filter_map(|it| it.value(metric));
        values.reduce(f64::max)
    }
}

impl Member {
    /// The product with its own version, as in "Keystead 0.2.0". Unknown without metrics, because
    /// the status of Keystead has a version of etcd.
    pub fn release(&self) -> Option<String> {
        let (metrics, status) = (self.metrics.as_ref()?, self.status.as_ref()?);
        Some(match metrics.samples("keystead_build_info").next() {
            Some(info) => format!("Keystead {}", info.label("version")),
            None if metrics.are_of_keystead() => "Keystead".to_owned(),
            None => format!("etcd {}", status.response.version),
        })
    }

    /// Its condition, if it reports one other than `fit`.
    pub fn condition(&self) -> Option<&str> {
        self.status.as_ref()?.condition.as_deref()
    }

    /// The commit from which the member was built, if its metrics have one.
    pub fn commit(&self) -> Option<&str> {
        let info = self
            .metrics
            .as_ref()?
            .samples("keystead_build_info")
            .next()?;
        Some(info.label("commit")).filter(|commit| !commit.is_empty())
    }

    /// The release with the commit, as in "Keystead 0.2.0+1a2b3c4", if the member reports both.
    pub fn build(&self) -> Option<String> {
        Some(format!("{}+{}", self.release()?, self.commit()?))
    }
}

impl Reachability {
    /// Its name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Reachability::Up => "up",
            Reachability::Connected => "connected",
            Reachability::Silent => "silent",
            Reachability::Down => "down",
            Reachability::Unstarted => "unstarted",
        }
    }
}

impl Space {
    /// The share of the quota that is taken.
    pub fn share(&self) -> Option<f64> {
        Some(self.counted_bytes as f64 / self.quota_bytes? as f64)
    }
}
