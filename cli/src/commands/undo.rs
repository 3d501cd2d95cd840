//! `undo`: reverts a revision, or restores a prefix to an earlier state.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use keystead_backup::{Archive, ChainId, Identities, Storage};
use keystead_client::Kind;
use keystead_history::{self as history, Action, Error, Overrides, Prefix, When};

use crate::arguments::refuse_empty_prefix;
use crate::command_error::{CommandError, Exit, Result};
use crate::commands::plan_options::PlanOptions;
use crate::context::{Context, bytes};
use crate::revision_or_time::RevisionOrTime;
use crate::scratch::with_scratch;
use crate::terminal::report;

/// Reverts the changes of a revision, or restores a prefix to an earlier state
#[derive(Args)]
#[command(after_help = "\
Changes that fit in one request are applied in one revision. Keys that were modified later, have a lease, or belong to a queue or job are listed and left unchanged. The command is safe to repeat.

Example: keystead undo 1042
Example: keystead undo --prefix config/ '10m ago' --dry-run")]
pub struct Undo {
    /// The revision to revert. With --prefix, the revision or time to restore
    #[arg(value_name = "REVISION|TIME")]
    when: RevisionOrTime,
    /// Restore all keys with this prefix to their state at that point. Without --force, only
    /// deleted keys are restored
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<OsString>,
    /// Revert only the revision's changes to keys with this prefix
    #[arg(long, value_name = "PREFIX", conflicts_with = "prefix")]
    within: Option<OsString>,
    /// Also overwrite and delete keys that were written later
    #[arg(long)]
    force: bool,
    /// Also restore the items of queues and the records of jobs, which repeats finished work
    #[arg(long)]
    include_work: bool,
    #[command(flatten)]
    options: PlanOptions,
    /// The continuous backup to read if the cluster no longer has the state: a directory or the URL
    /// of a bucket
    #[arg(long, value_name = "URL")]
    backup: Option<String>,
    /// A file with a private key for an encrypted backup. May be repeated
    #[arg(long, value_name = "FILE", requires = "backup")]
    identity: Vec<PathBuf>,
    /// Use only this chain of the backup
    #[arg(long, value_name = "ID", requires = "backup")]
    chain: Option<ChainId>,
    /// If no environment variable has credentials for the bucket, get this virtual machine's from
    /// the cloud metadata service
    #[arg(long, requires = "backup")]
    instance_credentials: bool,
}

impl Undo {
    pub async fn run(self, context: Context) -> Result<()> {
        let Some(url) = &self.backup else {
            return self.undo(&context, None).await;
        };
        with_scratch(async |scratch| {
            let archive = Archive {
                storage: Storage::open(url, self.instance_credentials)?,
                chain: self.chain,
                identities: Identities::read(&self.identity)?,
                scratch: scratch.to_owned(),
            };
            self.undo(&context, Some(&archive)).await
        })
        .await
    }

    async fn undo(&self, context: &Context, backup: Option<&Archive>) -> Result<()> {
        let prefix = self.prefix.as_ref().or(self.within.as_ref());
        if let Some(prefix) = prefix {
            refuse_empty_prefix(prefix, self.options.raw_prefix)?;
        }
        let undo = history::Undo {
            client: &context.client,
            prefix: Prefix {
                bytes: prefix.map(|it| bytes(it)).unwrap_or_default(),
                is_raw: self.options.raw_prefix,
            },
            backup,
            overrides: Overrides {
                later: self.force,
                work: self.include_work,
            },
        };
        let when = match self.when {
            RevisionOrTime::Revision(..=0) => {
                return Err(CommandError::arguments("revisions begin with 1"));
            }
            RevisionOrTime::Revision(revision) => When::Revision(revision),
            RevisionOrTime::Time(time) => When::Time(time),
        };
        let planned = match when {
            when if self.prefix.is_some() => undo.back_to(when).await,
            When::Revision(revision) => undo.revision(revision).await.map(|it| (it, revision)),
            When::Time(_) => {
                let message =
                    "a time needs --prefix; `keystead history` shows the revision of a change";
                return Err(CommandError::arguments(message));
            }
        };
        let (plan, revision) = planned.map_err(|error| with_advice(error, prefix.is_some()))?;
        let done = self.options.apply(context, plan).await?;
        match (done.items.is_empty(), done.unchanged, &self.prefix) {
            (true, _, Some(_)) if matches!(self.when, RevisionOrTime::Time(_)) => {
                report("The prefix is already as it was at that time");
            }
            (true, _, Some(_)) => report(&format!(
                "The prefix is as it was after revision {revision}. `keystead undo {revision}` reverts that revision"
            )),
            (true, 0, None) => report(&format!("Revision {revision} changed no such key")),
            _ => {}
        }
        if done.items.iter().any(|it| it.action == Action::KeepWork) {
            report("Queues and jobs stay as they are; --include-work restores them too");
        }
        let mut actions = done.items.iter().map(|item| item.action);
        if actions.any(|action| matches!(action, Action::KeepLater(_))) {
            let message = "keys that were changed later stay as they are; --force overwrites them";
            return Err(CommandError::new(Exit::Error, message));
        }
        Ok(())
    }
}

fn with_advice(error: Error, has_prefix: bool) -> CommandError {
    let advice = match &error {
        error if error.needs_backup() => "; --backup reads the state from a continuous backup",
        Error::Cluster(error) if error.kind == Kind::PermissionDenied && !has_prefix => {
            "; a user who may not read all keys needs --within PREFIX"
        }
        _ => "",
    };
    CommandError::from(error).map_message(|cause| format!("{cause}{advice}"))
}
