//! `snapshot save`: downloads a snapshot, and reports on stderr what it is a snapshot of.

use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;
use std::time::Duration;

use indicatif::ProgressBar;
use keystead_client::relay::{self, TrailingDigest};
use keystead_client::{Client, Kind, SavedSnapshot, Snapshot, SnapshotProgress};
use keystead_server::snapshot::read_revision;

use super::source::{Candidates, Origin};
use super::{STREAM, blocking, terminal_error};
use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::progress_bar::bytes_bar;
use crate::terminal::report;
use crate::verdict::report_unchecked;

/// The default time limit for the next part of the snapshot. The server may need a while to prepare
/// the first one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// What to save, and where.
struct Download<'a> {
    context: &'a Context,
    path: &'a str,
    allow_damaged: bool,
    bar: ProgressBar,
}

/// Why a download has failed.
enum Failure {
    /// Another member may succeed.
    OfMember(keystead_client::Error),
    /// The destination has failed, or already has a part of the snapshot.
    Final(CommandError),
}

/// The member that was asked, and the file unless the snapshot went to stdout.
type Saved = (Origin, Option<SavedSnapshot>);

pub(super) async fn save(args: &[String], allow_damaged: bool, context: Context) -> Result<()> {
    let [path] = args else {
        return Err(CommandError::arguments(
            "snapshot save expects one argument <filename>",
        ));
    };
    if path == STREAM && io::stdout().is_terminal() {
        return Err(terminal_error("stdout"));
    }
    let candidates = if context.has_profile_endpoints {
        Candidates::of_profile(&context.client).await?
    } else if context.endpoints.len() == 1 {
        Candidates::only(context.client.clone())
    } else {
        let endpoints = context.endpoints.join(" ");
        let message =
            format!("snapshot must be requested to one selected node, not multiple [{endpoints}]");
        return Err(CommandError::new(Exit::Interrupted, message));
    };

    let download = Download {
        context: &context,
        path,
        allow_damaged,
        bar: bytes_bar(),
    };
    let limit = context.explicit_timeout.unwrap_or(Duration::MAX);
    let saved = tokio::time::timeout(limit, download.try_each(candidates)).await;
    download.bar.finish_and_clear();
    let (origin, file) = saved.map_err(|_| {
        let message = "the snapshot was not complete within --command-timeout";
        CommandError::new(Exit::Interrupted, message)
    })??;

    origin.report(file.as_ref().and_then(|_| revision_of(path)));
    if allow_damaged {
        report(
            "Warning: the snapshot was not checked for completeness. It may lack data, or have outdated data.",
        );
    }
    let Some(file) = file else {
        return Ok(());
    };
    context
        .printer
        .etcdctl_line(&format!("Snapshot saved at {path}"))?;
    if file.version.is_empty() {
        return Ok(());
    }
    context
        .printer
        .etcdctl_line(&format!("Server version {}", file.version))
}

/// The file's digest was verified, so it stays even if it has the format of a newer etcd.
fn revision_of(path: &str) -> Option<i64> {
    let revision = read_revision(Path::new(path));
    revision
        .inspect_err(|error| report_unchecked(&format!("the revision in the file: {error}")))
        .ok()
}

impl Download<'_> {
    async fn try_each(&self, mut candidates: Candidates) -> Result<Saved> {
        let mut member = candidates.first().await?;
        loop {
            let describing = async { Ok(Origin::of(&member).await) };
            let error = match tokio::try_join!(describing, self.transfer(&member)) {
                Ok(saved) => return Ok(saved),
                Err(Failure::Final(error)) => return Err(error.exit(Exit::Interrupted)),
                Err(Failure::OfMember(error)) => error,
            };
            let Some(next) = candidates.next().await else {
                return Err(CommandError::from(error).exit(Exit::Interrupted));
            };
            let warning = format!("Warning: {error}; trying another member");
            self.bar.suspend(|| report(&warning));
            member = next;
        }
    }

    async fn transfer(&self, member: &Client) -> Result<Option<SavedSnapshot>, Failure> {
        let client = member.with_deadline(self.context.explicit_timeout.unwrap_or(IDLE_TIMEOUT));
        let snapshot = match self.allow_damaged {
            true => relay::salvage(&client).await?,
            false => client.snapshot().await?,
        };
        if self.path == STREAM {
            return self.write_to_stdout(snapshot).await.map(|()| None);
        }
        let saving = relay::save(snapshot, self.path.as_ref(), |it| self.show(it));
        Ok(Some(saving.await?))
    }

    /// Needs no temporary file, because a member's container has no space for one.
    async fn write_to_stdout(&self, mut snapshot: Snapshot) -> Result<(), Failure> {
        let mut next = snapshot.next().await?;
        let writing = async {
            let mut digest = TrailingDigest::default();
            while let Some(part) = next {
                self.show(snapshot.progress());
                digest.push(&part);
                // A slow reader must not block the thread that responds to the connection's pings.
                blocking(move || io::stdout().write_all(&part)).await?;
                next = snapshot.next().await?;
            }
            digest.finish()?;
            Ok(io::stdout().flush()?)
        };
        writing.await.map_err(Failure::Final)
    }

    fn show(&self, progress: SnapshotProgress) {
        self.bar
            .set_length(progress.received_bytes + progress.remaining_bytes);
        self.bar.set_position(progress.received_bytes);
    }
}

impl From<keystead_client::Error> for Failure {
    fn from(error: keystead_client::Error) -> Failure {
        match error.kind {
            Kind::File | Kind::PermissionDenied | Kind::Unauthenticated => {
                Failure::Final(error.into())
            }
            _ => Failure::OfMember(error),
        }
    }
}
