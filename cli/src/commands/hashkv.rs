//! `hashkv`: hashes the history in a snapshot file or of a stopped member, as in etcdutl.
//! `endpoint hashkv` asks running members.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use keystead_server::offline;

use crate::command_error::Result;
use crate::data_lock::when_released;
use crate::data_owner::OwnerGuard;
use crate::output::Printer;
use crate::output::response::Response;
use crate::progress_bar::with_bar;

/// Shows the hash of the keys and their history in a snapshot file, or of a stopped member
#[derive(Args)]
#[command(after_help = "Example: keystead hashkv backup.db --rev 1000")]
pub struct Hashkv {
    /// A snapshot file, a data directory, or member/snap/db in one
    #[arg(value_name = "FILE")]
    path: PathBuf,
    /// Last revision to include. 0 means the newest
    #[arg(long, value_name = "REVISION", default_value_t = 0)]
    rev: i64,
}

impl Hashkv {
    pub async fn run(self, printer: Printer, timeout: Option<Duration>) -> Result<()> {
        let Hashkv { path, rev } = self;
        let member = offline::member_at(&path).unwrap_or_default();
        let _owner = member.map(|dir| OwnerGuard::new(dir, None));
        let hash = with_bar(move |progress| {
            when_released(timeout, || offline::hash_kv(&path, rev, progress))
        })
        .await?;
        printer.print(&Response::FileHash(&hash))
    }
}
