//! Whether a server's response to a progress request proves that all earlier events have been sent.
//! etcd before 3.4.25 and 3.5.8 sends the response ahead of waiting events, so there it only shows
//! that the stream works.

use std::sync::Arc;

use keystead_proto::etcdserverpb::StatusRequest;

use super::StreamHandle;
use crate::config::options::CallOptions;
use crate::engine::channel::rpc;

/// Asks the cluster for its version. Servers that do not tell it are newer than the ones with this
/// fault.
pub(crate) async fn responses_follow_events(handle: Arc<StreamHandle>) -> bool {
    let options = CallOptions {
        requires_leader: false,
        ..handle.call
    };
    let status = handle
        .channel
        .call(&rpc::STATUS, &StatusRequest {}, &options)
        .await;
    !status.is_ok_and(|status| responds_early(&status.version))
}

fn responds_early(version: &str) -> bool {
    let mut parts = version.split(['.', '-']).map(str::parse);
    let mut part = || parts.next().and_then(Result::ok).unwrap_or(u32::MAX);
    let version = (part(), part(), part());
    version < (3, 4, 25) || ((3, 5, 0)..(3, 5, 8)).contains(&version)
}

#[cfg(test)]
mod tests {
    use super::responds_early;

    #[test]
    fn only_old_patch_releases_respond_early() {
        for version in ["3.3.27", "3.4.24", "3.5.0", "3.5.0-rc.1", "3.5.7"] {
            assert!(responds_early(version), "{version}");
        }
        for version in ["3.4.25", "3.4.40", "3.5.8", "3.5.21", "3.6.0", "4.0.0", ""] {
            assert!(!responds_early(version), "{version}");
        }
    }
}
