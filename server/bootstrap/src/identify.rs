//! Decides at a start whether the member resumes, joins or creates a cluster. A new member also asks the others for
//! their member list.

use std::time::Duration;

use keystead_raft::{Identity, NoRoster, PeerTls, Roster, ask_for_members};
use tokio::sync::watch;

use crate::config::Config;
use crate::plan::{Bootstrap, BootstrapError, check_is_new, join, others, plan};

/// How long a joining member waits for the member list of the running members, as in etcd.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a member of a new cluster waits for other members to answer, as in etcd. Usually none
/// runs yet, which shows at once unless an address is unreachable.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(1);

/// Determines the cluster and the ids of this member. `stored` is the identity in its data directory, unless that is new.
/// Blocks until they are known or `interrupted` becomes true.
///
/// # Errors
/// See [`BootstrapError`].
pub fn identify(
    config: &Config,
    stored: Option<Identity>,
    tls: Option<&PeerTls>,
    interrupted: &watch::Receiver<bool>,
) -> Result<Bootstrap, BootstrapError> {
    match stored {
        // If the first start was interrupted before the log had any entry, the member list comes
        // from the configuration again. With discovery it does not: members are discovered only
        // once, because each start would wait for DNS or the other cluster if it is gone.
        Some(identity) => Ok(Some(config)
            .filter(|config| config.discovery.is_none())
            .and_then(|config| plan(config, interrupted).ok())
            .filter(|bootstrap| bootstrap.identity == identity && !config.joins)
            .unwrap_or(Bootstrap {
                identity,
                initial_members: Vec::new(),
            })),
        None if config.joins => join(config, interrupted, |others, agrees| {
            ask_for_members(others, tls, JOIN_TIMEOUT, agrees).map_err(cannot_join)
        }),
        None => {
            let bootstrap = plan(config, interrupted)?;
            let others = others(&bootstrap);
            if others.is_empty() {
                return Ok(bootstrap);
            }
            let has_run = |roster: &Roster| check_is_new(&bootstrap, roster).is_err();
            match ask_for_members(&others, tls, BOOTSTRAP_TIMEOUT, has_run) {
                Ok(roster) => check_is_new(&bootstrap, &roster)?,
                Err(NoRoster::Etcd(url)) => return Err(BootstrapError::Etcd(url)),
                Err(NoRoster::Unanswered(_)) => {}
            }
            Ok(bootstrap)
        }
    }
}

/// Returns the error of a member that got no member list, and logs what failed at each peer URL.
fn cannot_join(why: NoRoster) -> BootstrapError {
    match why {
        NoRoster::Etcd(url) => BootstrapError::Etcd(url),
        NoRoster::Unanswered(errors) => {
            for error in errors {
                tracing::warn!(error, "failed to get cluster response");
            }
            BootstrapError::NoAnswer
        }
    }
}
