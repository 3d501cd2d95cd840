//! `history`: lists who changed keys, and when.

use std::ffi::OsString;

use clap::Args;
use keystead_client::Client;
use keystead_history::{Authors, Error, Listing, Query, enable, list, revision_at};

use crate::command_error::{CommandError, Result};
use crate::commands::get::{key_range, serializable};
use crate::context::Context;
use crate::output::Format;
use crate::output::response::Response;
use crate::revision_or_time::RevisionOrTime;
use crate::terminal::report;

/// Lists the changes of a key or a prefix with their times and authors, newest first
#[derive(Args)]
#[command(after_help = "Example: keystead history config/ --prefix --since '1h ago'")]
pub struct History {
    /// The key. It may have been deleted
    #[arg(value_name = "KEY", required_unless_present = "enable")]
    name: Option<OsString>,
    /// List all keys with this prefix
    #[arg(long)]
    prefix: bool,
    /// The oldest revision or time to list
    #[arg(long, value_name = "REVISION|TIME")]
    since: Option<RevisionOrTime>,
    /// The newest revision or time to list
    #[arg(long, value_name = "REVISION|TIME")]
    until: Option<RevisionOrTime>,
    /// Maximum number of changes. 0 means no limit
    #[arg(long, value_name = "N", default_value_t = 100)]
    limit: usize,
    /// Show the changes of the values as a unified diff. They may contain secrets
    #[arg(long)]
    diff: bool,
    /// Consistency: l (linearizable) or s (serializable, from the endpoint's own data, also without
    /// a quorum)
    #[arg(long, value_name = "l|s", default_value = "l")]
    consistency: String,
    /// Enable storing times and authors on an upgraded cluster. This prevents a downgrade to older
    /// releases
    #[arg(long, conflicts_with = "name")]
    enable: bool,
}

impl History {
    pub async fn run(self, context: Context) -> Result<()> {
        let client = &context.client;
        if self.enable {
            enable(client).await?;
            let done = "The cluster stores the time and the author of each new revision";
            return context.printer.line(done);
        }
        if self.diff && context.printer.format == Format::Table {
            return Err(CommandError::arguments(
                "--diff needs --write-out=simple or json",
            ));
        }
        let key = self.name.filter(|key| self.prefix || !key.is_empty());
        let needs_key = || CommandError::arguments("history needs a key, or '' --prefix for all");
        let keys = key_range(&key.ok_or_else(needs_key)?, None, self.prefix, false)?;
        let serializable = serializable(&self.consistency)?;
        let first = match self.since {
            Some(since) => first_listed(client, since, serializable).await?,
            None => 0,
        };
        let last = match self.until {
            Some(until) => until.last(client, serializable).await?.max(1),
            None => i64::MAX,
        };
        let query = Query {
            keys,
            revisions: first..=last,
            limit: if self.limit == 0 {
                usize::MAX
            } else {
                self.limit
            },
            serializable,
            with_values: self.diff,
        };
        let listing = list(client, &query).await?;
        context.print(&Response::History(&listing))?;
        explain(&listing, self.prefix);
        Ok(())
    }
}

/// If the history begins after the time, all of it is listed that is not certainly older.
async fn first_listed(client: &Client, since: RevisionOrTime, serializable: bool) -> Result<i64> {
    match since {
        RevisionOrTime::Time(time)
            if matches!(
                revision_at(client, time, serializable).await,
                Err(Error::TooEarly(_))
            ) =>
        {
            report(
                "The cluster's times do not reach back that far, so older changes may be listed too",
            );
            Ok(0)
        }
        since => since.first(client, serializable).await,
    }
}

/// Says what the listing lacks.
fn explain(listing: &Listing, is_prefix: bool) {
    match (listing.changes.is_empty(), is_prefix) {
        (true, true) => report("No changes were found"),
        (true, false) => {
            report("No changes of this key were found; --prefix lists all keys that begin with it")
        }
        (false, _) => {}
    }
    if listing.more {
        report("There are older changes; --limit 0 lists all");
    } else if let Some(revision) = listing.compacted {
        report(&format!(
            "The history before revision {revision} is compacted: it has only the last put of each key that still existed"
        ));
    }
    match listing.authors {
        Authors::Stored => {}
        Authors::Disabled => report(
            "The cluster stores no times and authors yet. `keystead history --enable` enables them, but prevents a \
             downgrade to older releases",
        ),
        Authors::Unsupported => {
            report("The server is etcd or an older Keystead, which stores no times and authors")
        }
    }
}
