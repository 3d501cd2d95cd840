//! Keeps a running client out of an unrelated cluster when its profile is replaced.
//!
//! Two facts identify a cluster to a user without privileges. The id in the name of a CA of
//! `keystead init` survives new hosts, restores, promotions and rotations of the CA. The cluster ID
//! is shared with every standby, but a restore may change it. So a cluster is refused only if both
//! differ, and a new cluster ID alone causes a warning.

use std::io;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use keystead_proto::etcdserverpb::TxnResponse;

use super::connection::{Connection, Head};
use crate::config::profile::LiveProfile;
use crate::engine::channel::{frame, rpc};

const UNRELATED: &str = "the profile now belongs to an unrelated cluster, with another CA and \
                         cluster ID; put the previous profile back, or restart the application to \
                         use that cluster";

/// Accepts every cluster if the client follows no profile.
pub(crate) struct ClusterCheck {
    profile: Option<LiveProfile>,
    is_refusing: AtomicBool,
}

impl ClusterCheck {
    pub(crate) fn new(profile: Option<LiveProfile>) -> ClusterCheck {
        ClusterCheck {
            profile,
            is_refusing: AtomicBool::new(false),
        }
    }

    /// Checks a new connection before any call uses it. That takes a request only if the profile's
    /// CA has been replaced.
    ///
    /// # Errors
    /// `PermissionDenied`: the cluster is unrelated. Otherwise it has not reported its ID.
    pub(crate) async fn admit(&self, connection: &Connection) -> io::Result<()> {
        let is_unrelated = match self.profile.as_ref().filter(|it| it.has_foreign_ca()) {
            Some(profile) => cluster_id(connection).await? != profile.cluster_id.load(Relaxed),
            None => false,
        };
        let was_refusing = self.is_refusing.swap(is_unrelated, Relaxed);
        if !is_unrelated {
            return Ok(());
        }
        if !was_refusing {
            mistake!(endpoint = connection.name(), "{UNRELATED}");
        }
        Err(io::Error::new(io::ErrorKind::PermissionDenied, UNRELATED))
    }

    /// Notes the cluster ID in the first response on a connection.
    pub(crate) fn reached(&self, cluster_id: u64, endpoint: &str) {
        let Some(profile) = &self.profile else {
            return;
        };
        let previous = profile.cluster_id.swap(cluster_id, Relaxed);
        if previous != 0 && previous != cluster_id {
            tracing::warn!(
                endpoint,
                previous = format!("{previous:x}"),
                current = format!("{cluster_id:x}"),
                "the cluster ID has changed; unless the cluster was restored, the profile leads to an unrelated one"
            );
        }
    }
}

/// An empty transaction needs neither a login nor a leader.
async fn cluster_id(connection: &Connection) -> io::Result<u64> {
    let response = connection.ask(&Head::new(rpc::READ_TXN.path, false)).await;
    match response.and_then(frame::decode::<TxnResponse>) {
        Ok(response) => Ok(response.header.unwrap_or_default().cluster_id),
        Err(failure) => Err(io::Error::other(format!(
            "the profile has another cluster's CA, and the cluster ID is unknown: {}",
            failure.message()
        ))),
    }
}
