//! Decides at a start whether the member resumes, joins or creates a cluster. A new member also asks the others for
//! their member list.

use std::time::Duration;

use keystead_raft::{self as raft, Identity, PeerTls, Roster};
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
            ask_members(others, tls, JOIN_TIMEOUT, agrees)
        }),
        None => {
            let bootstrap = plan(config, interrupted)?;
            let others = others(&bootstrap);
            if let Some(roster) = (!others.is_empty())
                .then(|| {
                    let has_run = |roster: &Roster| check_is_new(&bootstrap, roster).is_err();
                    ask_members(&others, tls, BOOTSTRAP_TIMEOUT, has_run)
                })
                .flatten()
            {
                check_is_new(&bootstrap, &roster)?;
            }
            Ok(bootstrap)
        }
    }
}

/// Asks the members at these peer URLs for their member list. Prefers a list for which
/// `is_preferred` returns true. Returns None if no member answers.
fn ask_members(
    peer_urls: &[String],
    tls: Option<&PeerTls>,
    timeout: Duration,
    is_preferred: impl Fn(&Roster) -> bool,
) -> Option<Roster> {
    raft::ask_for_members(peer_urls, tls, timeout, is_preferred)
        .inspect_err(|error| tracing::warn!(%error, "could not ask the other members"))
        .ok()
        .flatten()
}
