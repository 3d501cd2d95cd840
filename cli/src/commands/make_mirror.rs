//! `make-mirror`: copies keys to another cluster, and then every change.

use std::ffi::OsString;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::Args;
use keystead_client::bytes::Bytes;
use keystead_client::{
    Client, ConnectOptions, Delete, Error, Event, EventKind, KeyRange, Notice, OnGap, Op, Put,
    Scan, Txn, Watch,
};
use tokio::task::{JoinError, JoinSet};
use tokio::time::sleep;

use crate::command_error::{CommandError, Exit, Result};
use crate::context::{self, Context, bytes};
use crate::output::Printer;
use crate::past::Past;

/// How often to print the number of copied changes.
const REPORT: Duration = Duration::from_secs(30);
/// The default time limit of a write. The destination may be without a leader for a while.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// The most writes of existing keys in progress. More would not make the copy faster.
const CONCURRENT_WRITES: usize = 64;

/// Copies all keys to another cluster, and then every change
#[derive(Args)]
#[command(after_help = "\
The mirror runs until it is stopped or a write fails; the error then says how to continue. Every 30 seconds it prints how many changes it
has copied. Leases are not copied: a key stays at the destination until it is deleted at the source.

Example: keystead make-mirror --prefix config/ 10.0.0.9:2379")]
pub struct MakeMirror {
    /// Endpoint of the destination
    #[arg(value_name = "DESTINATION", num_args = 0..)]
    args: Vec<String>,
    /// Copy only keys with this prefix
    #[arg(long, default_value = "", hide_default_value = true)]
    prefix: OsString,
    /// Copy only changes from this revision or time on, not the existing keys
    #[arg(long, value_name = "REVISION|TIME", default_value = "0")]
    rev: Past,
    /// Maximum number of changes in one transaction at the destination
    #[arg(long, value_name = "N", default_value_t = 128)]
    max_txn_ops: usize,
    /// Replace the prefix by this one
    #[arg(
        long,
        value_name = "PREFIX",
        default_value = "",
        hide_default_value = true
    )]
    dest_prefix: OsString,
    /// Remove the prefix
    #[arg(long)]
    no_dest_prefix: bool,
    /// File with the CA certificates to trust at the destination, in PEM format
    #[arg(long, value_name = "FILE")]
    dest_cacert: Option<String>,
    /// File with the client certificate for the destination, in PEM format
    #[arg(long, value_name = "FILE", requires = "dest_key")]
    dest_cert: Option<String>,
    /// File with the private key of that certificate, in PEM format
    #[arg(long, value_name = "FILE", requires = "dest_cert")]
    dest_key: Option<String>,
    /// Use http for a destination without a scheme. Set to false to use https
    #[arg(long, default_value = "true")]
    dest_insecure_transport: bool,
    /// Log in at the destination as this user: NAME or NAME:PASSWORD
    #[arg(long, value_name = "NAME")]
    dest_user: Option<String>,
    /// The password of that user
    #[arg(long, value_name = "PASSWORD")]
    dest_password: Option<String>,
    /// File with that password
    #[arg(long, value_name = "FILE")]
    dest_password_file: Option<std::path::PathBuf>,
}

impl MakeMirror {
    pub async fn run(self, context: Context) -> Result<()> {
        let [destination] = &self.args[..] else {
            let message = "make-mirror takes one destination argument";
            return Err(CommandError::arguments(message));
        };
        if self.no_dest_prefix && !self.dest_prefix.is_empty() {
            let message =
                "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one";
            return Err(CommandError::arguments(message));
        }
        let client = self.connect(destination, &context).await?;
        let mirror = Mirror {
            source: context.client.clone(),
            destination: client,
            prefix: bytes(&self.prefix),
            new_prefix: match (self.no_dest_prefix, self.dest_prefix.is_empty()) {
                (true, _) => Bytes::new(),
                (false, true) => bytes(&self.prefix),
                (false, false) => bytes(&self.dest_prefix),
            },
            max_txn_ops: self.max_txn_ops.max(1),
            copied: AtomicU64::new(0),
        };
        let mirror = Arc::new(mirror);
        let copying = async {
            // As in etcdctl, revision 1 means the existing keys too.
            let first = match self.rev.first(&context.client, false).await? {
                first @ 2.. => first,
                _ => mirror.copy_existing().await? + 1,
            };
            mirror.copy_changes(first).await
        };
        tokio::select! {
            ended = copying => ended,
            failed = report(&mirror.copied, &context.printer) => failed,
        }
    }

    async fn connect(&self, destination: &str, context: &Context) -> Result<Client> {
        let encrypted =
            !self.dest_insecure_transport || self.dest_cacert.is_some() || self.dest_cert.is_some();
        let options = ConnectOptions {
            endpoints: vec![context::address(destination, encrypted)],
            tls: context::tls(
                self.dest_cacert.as_deref(),
                self.dest_cert.as_deref(),
                self.dest_key.as_deref(),
            )?,
            credentials: context::credentials(
                self.dest_user.as_deref(),
                self.dest_password.as_deref(),
                self.dest_password_file.as_deref(),
                "Destination Password: ",
            )?,
            ..context.options.clone()
        };
        let client = Client::lazy(options)
            .map_err(|error| CommandError::from(error).exit(Exit::BadConnection))?;
        client.ready().await.map_err(at_destination)?;
        Ok(client.with_deadline(context.explicit_timeout.unwrap_or(WRITE_TIMEOUT)))
    }
}

/// Prints the number of copied changes from time to time. Returns only if the output is closed.
async fn report(copied: &AtomicU64, printer: &Printer) -> Result<()> {
    loop {
        sleep(REPORT).await;
        printer.etcdctl_line(&copied.load(Ordering::Relaxed).to_string())?;
    }
}

struct Mirror {
    source: Client,
    destination: Client,
    /// The prefix at the source, and what replaces it at the destination.
    prefix: Bytes,
    new_prefix: Bytes,
    max_txn_ops: usize,
    copied: AtomicU64,
}

impl Mirror {
    /// Copies all existing keys. Returns the revision at which they were read.
    async fn copy_existing(self: &Arc<Self>) -> Result<i64> {
        let keys = KeyRange::prefix(self.prefix.clone());
        let mut existing = self.source.scan(Scan::new(keys));
        let mut writes = JoinSet::new();
        while let Some(kv) = existing.next().await? {
            if writes.len() == CONCURRENT_WRITES {
                finish(writes.join_next().await)?;
            }
            let (mirror, put) = (self.clone(), Put::new(self.renamed(&kv.key), kv.value));
            writes.spawn(async move { mirror.write(vec![Op::Put(put)]).await });
        }
        while !writes.is_empty() {
            finish(writes.join_next().await)?;
        }
        Ok(existing.revision())
    }

    /// Copies all changes from revision `first` on, each revision in one transaction if it is not too large. Returns only
    /// on failure.
    async fn copy_changes(&self, first: i64) -> Result<()> {
        let mut next = first;
        let watcher = self.source.watch(Watch {
            start_revision: first,
            on_gap: OnGap::Fail,
            ..Watch::new(KeyRange::prefix(self.prefix.clone()))
        });
        let watcher = watcher.await?;
        while let Some(notice) = watcher.next().await? {
            let Notice::Events {
                revision, events, ..
            } = notice
            else {
                continue;
            };
            for events in events.chunks(self.max_txn_ops) {
                let changes = events.iter().map(|event| self.change(event)).collect();
                let written = self.write(changes).await;
                written.map_err(|failure| failure.map_message(|why| continue_with(next, why)))?;
            }
            next = revision + 1;
        }
        Err(CommandError::new(Exit::Error, "the watch ended"))
    }

    fn change(&self, event: &Event) -> Op {
        let key = self.renamed(&event.kv.key);
        match event.kind {
            EventKind::Put => Op::Put(Put::new(key, event.kv.value.clone())),
            EventKind::Delete => Op::Delete(Delete::new(KeyRange::key(key))),
        }
    }

    /// The name of a key at the destination.
    fn renamed(&self, key: &Bytes) -> Bytes {
        [&self.new_prefix, &key[self.prefix.len()..]]
            .concat()
            .into()
    }

    async fn write(&self, changes: Vec<Op>) -> Result<()> {
        let count = changes.len() as u64;
        let written = self.destination.txn(Txn::default().then(changes)).await;
        written.map_err(at_destination)?;
        self.copied.fetch_add(count, Ordering::Relaxed);
        Ok(())
    }
}

/// An error without the usual advice, which is about the source.
fn at_destination(error: Error) -> CommandError {
    CommandError::new(Exit::Error, format!("at the destination: {error}"))
}

fn continue_with(revision: i64, why: &str) -> String {
    format!(
        "{why}; all changes before revision {revision} are copied: continue with --rev {revision}"
    )
}

/// Fails if a write has failed.
fn finish(written: Option<Result<Result<()>, JoinError>>) -> Result<()> {
    match written {
        Some(Ok(written)) => written,
        Some(Err(error)) => Err(CommandError::new(Exit::Error, error.to_string())),
        None => Ok(()),
    }
}
