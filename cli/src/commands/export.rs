//! `export`: prints the keys of a prefix as the JSON that `import` reads.

use std::ffi::OsString;

use clap::Args;
use keystead_client::Scan;
use keystead_history::{Prefix, export};

use crate::arguments::refuse_empty_prefix;
use crate::command_error::Result;
use crate::commands::get::serializable;
use crate::context::{Context, bytes};
use crate::revision_or_time::RevisionOrTime;
use crate::terminal::{Output, report};

/// Prints the keys under a prefix as JSON that can be edited and imported. Keys with leases are
/// omitted
#[derive(Args)]
#[command(after_help = "Example: keystead export config/ > config.json")]
pub struct Export {
    /// The prefix, such as config/
    prefix: OsString,
    /// Revision or time to read at. 0 means the newest
    #[arg(long, value_name = "REVISION|TIME", default_value = "0")]
    rev: RevisionOrTime,
    /// Consistency: l (linearizable) or s (serializable, from the endpoint's own data)
    #[arg(long, value_name = "l|s", default_value = "l")]
    consistency: String,
    /// Allow an empty prefix, and keys under similar prefixes: `app` also matches `app2/db`
    #[arg(long)]
    raw_prefix: bool,
}

impl Export {
    pub async fn run(self, context: Context) -> Result<()> {
        refuse_empty_prefix(&self.prefix, self.raw_prefix)?;
        let serializable = serializable(&self.consistency)?;
        let scan = Scan {
            revision: self.rev.last(&context.client, serializable).await?.max(0),
            serializable,
            ..Scan::default()
        };
        let prefix = Prefix {
            bytes: bytes(&self.prefix),
            is_raw: self.raw_prefix,
        };
        let out = Output::new(true);
        let exported = export(&context.client, &prefix, scan, out).await?;
        let (keys, revision) = (exported.keys, exported.revision);
        report(&match exported.leased {
            0 => format!("Keys exported at revision {revision}: {keys}"),
            leased => format!(
                "Keys exported at revision {revision}: {keys}; left out because of their leases: {leased}"
            ),
        });
        Ok(())
    }
}
