//! `make-mirror`: copies keys to another cluster, and then every change.

mod destination;
mod mirror;

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use clap::Args;
use keystead_client::bytes::Bytes;
use keystead_client::{Client, ConnectOptions, KeyRange};
use keystead_config::Defaults;
use tokio::time::sleep;

use crate::arguments::{refuse_empty_prefix, require_directory};
use crate::command_error::{CommandError, Exit, Result};
use crate::context::{self, Context, bytes};
use crate::output::Printer;
use crate::revision_or_time::RevisionOrTime;
use destination::Destination;
use mirror::{Error, ExtraKeys, Mirror};

/// How often to print the number of copied changes.
const REPORT: Duration = Duration::from_secs(30);
/// The default time limit of one attempt to write. The destination may be without a leader for a
/// while.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// Copies all keys to another cluster, and then every change
#[derive(Args)]
#[command(after_help = "\
The mirror runs until it is stopped or a write is refused, and waits through outages of the destination. Every 30 seconds it prints how
many changes it has copied. Keys with leases are left out, unless the command runs as etcdctl.

Example: keystead make-mirror --prefix config/ --prune 10.0.0.9:2379")]
pub struct MakeMirror {
    /// Endpoint of the destination
    #[arg(value_name = "DESTINATION", num_args = 0..)]
    args: Vec<String>,
    /// Copy only keys with this prefix
    #[arg(long, default_value = "", hide_default_value = true)]
    prefix: OsString,
    /// Copy only changes from this revision or time on, not the existing keys
    #[arg(long, value_name = "REVISION|TIME", default_value = "0")]
    rev: RevisionOrTime,
    /// First delete the keys under the destination's prefix that the source lacks, unless they have
    /// a lease
    #[arg(long, conflicts_with_all = ["rev", "merge"])]
    prune: bool,
    /// Keep the keys that the source lacks. Without this or --prune, they are an error
    #[arg(long)]
    merge: bool,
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
    /// Allow prefixes without a trailing slash: `app` also matches `app2/db`
    #[arg(long)]
    raw_prefix: bool,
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
        for prefix in [&self.prefix, &self.dest_prefix] {
            if context.defaults == Defaults::Keystead && !prefix.is_empty() {
                require_directory(prefix, self.raw_prefix)?;
            }
        }
        let new_prefix = match (self.no_dest_prefix, self.dest_prefix.is_empty()) {
            (true, _) => Bytes::new(),
            (false, true) => bytes(&self.prefix),
            (false, false) => bytes(&self.dest_prefix),
        };
        if self.prune {
            refuse_empty_prefix(OsStr::from_bytes(&new_prefix), self.raw_prefix)?;
        }
        let client = self.connect(destination, &context).await?;
        let is_etcdctl = context.defaults == Defaults::Etcd;
        let copied = AtomicU64::new(0);
        let mirror = Mirror {
            source: context.client.clone(),
            destination: Destination::new(client, KeyRange::prefix(new_prefix.clone())),
            prefix: bytes(&self.prefix),
            new_prefix,
            max_txn_ops: self.max_txn_ops.max(1),
            extra_keys: match (self.prune, self.merge || is_etcdctl) {
                (true, _) => ExtraKeys::Delete,
                (false, true) => ExtraKeys::Keep,
                (false, false) => ExtraKeys::Refuse,
            },
            copies_leased: is_etcdctl,
            copied: &copied,
        };
        let copying = async {
            let first = self.rev.first(&context.client, false).await?;
            mirror.run(first).await.map_err(CommandError::from)
        };
        tokio::select! {
            ended = copying => ended,
            failed = report(&copied, &context.printer) => failed,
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
        client.ready().await.map_err(Error::Destination)?;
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

impl From<Error> for CommandError {
    fn from(error: Error) -> CommandError {
        match error {
            Error::Source(error) => error.into(),
            // These get none of the usual advice, which is about the source.
            error => CommandError::new(Exit::Error, error.to_string()),
        }
    }
}
