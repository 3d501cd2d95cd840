//! `recover`: lets a stopped member continue alone after its cluster has lost the quorum for good.

use std::path::PathBuf;

use clap::Args;
use keystead_client::Client;
use keystead_config::{Defaults, StandbySource, read_config_file, read_standby_source};
use keystead_feed::{Standing, survey};
use keystead_proto::internal::Role;
use keystead_server::Config;
use keystead_server::offline::{self, OfflineError, PeerState, Recovery};

use crate::command_error::{CommandError, Exit, Result};
use crate::data_owner::OwnerGuard;
use crate::other_sites::connect_options;
use crate::terminal::report;

/// Makes a stopped member a cluster of its own after a permanent quorum loss
#[derive(Args)]
#[command(after_help = "Example: keystead recover --config-file m1/keystead.yaml --yes")]
pub struct Recover {
    /// The member's configuration file
    #[arg(long, value_name = "FILE", required_unless_present = "data_dir", conflicts_with_all = ["data_dir", "wal_dir"])]
    config_file: Option<String>,
    /// The member's data directory. If the members use TLS, all others must be stopped
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,
    /// The directory of the member's log, if it has a separate one
    #[arg(long, value_name = "DIRECTORY")]
    wal_dir: Option<PathBuf>,
    /// Add this to the revision, instead of taking the new one from the clock. It must exceed the
    /// number of lost writes; 0 is only safe if this member has all writes
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(..1 << 61))]
    bump_revision: Option<u64>,
    /// Let clients continue to renew their leases. Only safe if this member has all writes
    #[arg(long)]
    keep_leases: bool,
    /// Accept a member whose store is damaged. Only for the last copy of the data
    #[arg(long)]
    allow_damaged: bool,
    /// Recover the member. Without this, the command only shows what would be discarded
    #[arg(long)]
    yes: bool,
}

impl Recover {
    /// Blocks, so it must not run on a runtime.
    pub fn run(self) -> Result<()> {
        let failed = |message: String| CommandError::new(Exit::Error, message);
        let config = match &self.config_file {
            Some(path) => read_config_file(path, Defaults::Keystead).map_err(failed)?,
            None => Config {
                data_dir: self.data_dir.unwrap_or_default(),
                wal_dir: self.wal_dir,
                ..Config::default()
            },
        };
        let _owner = OwnerGuard::new(&config.data_dir, config.wal_dir.as_deref());
        let recovery = offline::prepare_recovery(&config, self.allow_damaged)
            .map_err(|error| failed(explain(&error)))?;
        let sites = self.config_file.as_deref().map(read_standby_source);
        let highest = match sites.transpose().map_err(failed)?.flatten() {
            Some(sites) if recovery.role() == Role::Primary => {
                check_sites(sites, &recovery).map_err(failed)?
            }
            _ => 0,
        };
        let bump_revision = match self.bump_revision {
            Some(bump) => past_other_sites(bump, highest - recovery.revision()),
            None => offline::bump_to_clock(recovery.revision(), highest),
        };

        report("The recovery keeps every write that this member has, and discards:");
        for (member, state) in &recovery.dropped {
            let (id, name, urls) = (member.id, &member.name, member.peer_urls.join(","));
            let loss = match state {
                PeerState::Running(_) => "it is running, and has no newer writes",
                PeerState::WithoutData => "it is running without data of this cluster",
                PeerState::Unreachable(error) => {
                    &format!("it cannot be reached; writes that only it has are lost ({error})")
                }
            };
            report(&format!("  member {id:x} ({name}, {urls}): {loss}"));
        }
        if recovery.dropped.is_empty() {
            report("  the history of the other cluster that lists this member");
        }
        report_effects(bump_revision, self.keep_leases);
        if recovery.is_damaged {
            report(
                "Warning: this member's store is damaged, and stays so. Save or export what you can after its start, and \
                 load that into a new cluster.",
            );
        }
        if !self.yes {
            return Err(failed(
                "nothing was changed; run the command again with --yes to recover".to_owned(),
            ));
        }
        recovery
            .commit(bump_revision, self.keep_leases)
            .map_err(|error| failed(error.to_string()))?;
        report(
            "Recovered. Start this member as usual, then add new members with empty data directories.",
        );
        Ok(())
    }
}

/// Refuses if another site has taken over, which this member may have missed. Returns the highest
/// revision that a site has reported. A site that cannot be asked may be lost too, so it only causes
/// a warning.
fn check_sites(sites: StandbySource, recovery: &Recovery) -> std::result::Result<i64, String> {
    let mut options = connect_options(sites);
    // A site has taken over even if it has no leader at the moment.
    (options.wait_for_server, options.call.requires_leader) = (false, false);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let client = Client::lazy(options).map_err(|error| format!("standby-of: {error}"))?;
    let responses = runtime.block_on(survey(&client, recovery.timeline()));
    // Does not wait for a name resolution that is still running.
    runtime.shutdown_background();

    let (own, mut highest) = (recovery.revision(), 0);
    for (endpoint, response) in responses {
        match response {
            Ok(Standing { outdated: None, .. }) => {
                return Err(format!(
                    "the site at {endpoint} has taken over, so a recovery would create a second primary (split brain). \
                     Rebuild this site as its standby. To give up that site's writes instead, stop or demote it first"
                ));
            }
            Ok(Standing {
                revision,
                outdated: Some(outdated),
            }) => {
                if revision > own.max(highest) {
                    report(&format!(
                        "Warning: the site at {endpoint} {outdated}, and has revision {revision}; this member has only \
                         {own}. Promoting that site with --force may lose fewer writes."
                    ));
                }
                highest = highest.max(revision);
            }
            Err(error) => report(&format!(
                "Warning: cannot ask {endpoint} whether its site has taken over ({}). If it has, the recovery creates a \
                 second primary (split brain).",
                error.message
            )),
        }
    }
    Ok(highest)
}

/// A `lead` of another site that exceeds the bump comes from an earlier bump, which this member has
/// missed. The new one then counts from there.
fn past_other_sites(bump: u64, lead: i64) -> u64 {
    match u64::try_from(lead) {
        Ok(lead) if bump > 0 && lead >= bump => bump + lead,
        _ => bump,
    }
}

/// Prints what the recovery does to clients.
fn report_effects(bump_revision: u64, keep_leases: bool) {
    if bump_revision > 0 || !keep_leases {
        report("Unless the cluster is a standby or demoted, it also discards:");
    }
    if bump_revision > 0 {
        report(&format!(
            "  all earlier revisions: the revision rises by {bump_revision}, and watchers must read their keys again"
        ));
    }
    if !keep_leases {
        report(
            "  all sessions and locks: leases cannot be renewed, and their keys stay until they expire",
        );
    }
    if bump_revision > 0 || !keep_leases {
        report("All members then need a release that is newer than 0.4.0.");
    }
    if bump_revision == 0 {
        report(
            "Warning: if this member lacks writes, fencing tokens will go back, and watchers will miss events.",
        );
    }
    if keep_leases {
        report("Warning: if this member lacks writes, a lock can have two holders.");
    }
}

/// The error, with the next step where its own text has none or one for `serve`.
fn explain(error: &OfflineError) -> String {
    match error {
        OfflineError::InUse(dir) => {
            format!("the member in {} is running: stop it first", dir.display())
        }
        OfflineError::NoMember(_) => {
            format!("{error}; if the member has a configuration file, pass that with --config-file")
        }
        _ => error.to_string(),
    }
}
