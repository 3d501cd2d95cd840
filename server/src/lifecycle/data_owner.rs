//! Finds out at a start which member the data directory belongs to, and lets a removed member begin
//! again in the start mode `auto`.

use std::path::Path;

use keystead_bootstrap::{BootstrapError, ClusterState, check_restored};
use keystead_storage::data_dir::{DataDir, DataDirError, Identity, Marker, set_aside};

use crate::config::Config;
use crate::snapshot::{RestoreError, adopt};

/// The ids in the data directory; `None` if the member must bootstrap a cluster or join one.
pub(super) fn stored_identity<E>(config: &Config) -> Result<Option<Identity>, E>
where
    E: From<DataDirError> + From<RestoreError> + From<BootstrapError>,
{
    let (dir, wal_dir) = (&config.data_dir, config.wal_dir.as_deref());
    let stored = match DataDir::identity(dir) {
        Err(DataDirError::Etcd { .. }) => Some(adopt(dir, wal_dir)?),
        found => found?,
    };
    let Some(identity) = stored else {
        return Ok(None);
    };
    if config.cluster_state == ClusterState::Auto && Marker::Removed.is_set(dir)? {
        let moved = set_aside(dir, wal_dir, identity)?;
        tracing::warn!(
            directory = %moved.display(),
            "this member was removed from its cluster and joins it again; delete its former data once it has caught up"
        );
        return Ok(None);
    }
    if Marker::Restored.is_set(dir)?
        && !config.consensus.force_new_cluster
        && !failpoint!(AcceptLoneRestore)
    {
        check_restored(&config.bootstrap(), identity)?;
    }
    Ok(Some(identity))
}

/// Records that the member was removed. Members that a recovery has dropped could otherwise form
/// their old cluster again while the recovered one is down.
pub(super) fn record_removal(data_dir: &Path) {
    // Without the marker, the next start learns of the removal again.
    if let Err(error) = Marker::Removed.set(data_dir) {
        tracing::warn!(%error, "could not record the removal of this member");
    }
}

/// Whether the member has recorded its removal, and is not about to be recovered.
pub(super) fn was_removed(config: &Config) -> Result<bool, DataDirError> {
    let dir = &config.data_dir;
    let is_forced = config.consensus.force_new_cluster && !Marker::Forced.is_set(dir)?;
    Ok(Marker::Removed.is_set(dir)? && !is_forced)
}
