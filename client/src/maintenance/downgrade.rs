//! Downgrades a cluster to the previous minor version of etcd. It serves the command line, so the
//! bindings lack it.

use keystead_proto::etcdserverpb::DowngradeRequest;
use keystead_proto::etcdserverpb::downgrade_request::DowngradeAction;

use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;

/// A step of a downgrade. Versions are written like `3.5`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DowngradeStep<'a> {
    /// Checks that the cluster can be downgraded to this version, and changes nothing.
    Validate(&'a str),
    /// Starts the downgrade to this version.
    Enable(&'a str),
    /// Cancels the downgrade in progress.
    Cancel,
}

/// The response to a step of a downgrade.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct ClusterVersion {
    /// The response header.
    pub header: Header,
    /// The version of the cluster before the step, such as `3.6`.
    pub version: String,
}

impl Client {
    /// Validates, starts or cancels a downgrade of the cluster. [`Client::status`] shows the one in
    /// progress.
    ///
    /// # Errors
    /// `InvalidArgument`: the version is not the one before that of the cluster.
    /// `FailedPrecondition`: a downgrade is already in progress.
    pub async fn downgrade(&self, step: DowngradeStep<'_>) -> Result<ClusterVersion> {
        let (rpc, action, version) = match step {
            DowngradeStep::Validate(to) => {
                (&rpc::VALIDATE_DOWNGRADE, DowngradeAction::Validate, to)
            }
            DowngradeStep::Enable(to) => (&rpc::DOWNGRADE, DowngradeAction::Enable, to),
            DowngradeStep::Cancel => (&rpc::DOWNGRADE, DowngradeAction::Cancel, ""),
        };
        let request = DowngradeRequest {
            action: action.into(),
            version: version.to_owned(),
        };
        let response = self.call(rpc, &request).await?;
        Ok(ClusterVersion {
            header: response.header.into(),
            version: response.version,
        })
    }
}
