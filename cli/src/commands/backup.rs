//! `backup`: keeps a continuous backup, and restores past states from it. Only `run` needs a
//! server.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use jiff::Timestamp;
use keystead_backup::{
    self as backup, ChainId, Error, Identities, Options, Problem, Recipient, Recipients, Span,
    Storage, Target, Time,
};
use keystead_checklist::Outcome;
use keystead_config::Defaults;
use keystead_server::snapshot;
use keystead_supervisor::StopSignals;

use crate::command_error::{CommandError, Exit, Result};
use crate::commands::snapshot::{NewMember, has_peers};
use crate::context::Context;
use crate::global_options::GlobalOptions;
use crate::output::Printer;
use crate::output::response::Response;
use crate::scratch::with_scratch;
use crate::service_log;
use crate::terminal::report;
use crate::timestamp::{self, ParsedTime};
use crate::verdict::conclude;

/// Backs up every change to a directory or a bucket, for point-in-time recovery
#[derive(Subcommand)]
#[command(after_help = "Example: keystead backup run s3://backups/production")]
pub enum Backup {
    Run(Run),
    Restore(Box<Restore>),
    /// Shows which revisions and times can be restored, and the gaps between them
    #[command(after_help = "Example: keystead backup list s3://backups/production")]
    List(Location),
    /// Reads and replays the whole backup, and reports missing or damaged data
    #[command(after_help = "Example: keystead backup verify s3://backups/production --max-age 10m")]
    Verify(Verify),
}

/// Where the backup is.
#[derive(Args)]
pub struct Location {
    /// A directory, s3://BUCKET/PREFIX, az://CONTAINER/PREFIX or gs://BUCKET/PREFIX. A bucket is
    /// configured with the environment variables AWS_*, AZURE_* or GOOGLE_*
    url: String,
    /// If no environment variable has credentials for the bucket, get this virtual machine's from
    /// the cloud metadata service
    #[arg(long)]
    instance_credentials: bool,
}

/// A backup, and the keys to read it.
#[derive(Args)]
pub struct ReadAccess {
    #[command(flatten)]
    location: Location,
    /// A file with a private key for an encrypted backup, as age-keygen writes it. May be repeated
    #[arg(long, value_name = "FILE")]
    identity: Vec<PathBuf>,
}

/// What to verify.
#[derive(Args)]
pub struct Verify {
    #[command(flatten)]
    from: ReadAccess,
    /// Also fail if the newest state is older than this. An idle cluster's backup stays current for
    /// as long as its agent runs
    #[arg(long, value_name = "DURATION", value_parser = positive)]
    max_age: Option<Duration>,
}

/// Runs the backup agent, which stores a snapshot and then every change until it is stopped
#[derive(Args)]
#[command(
    after_help = "Example: keystead backup run /backup --retention 30d --http 127.0.0.1:9379"
)]
pub struct Run {
    #[command(flatten)]
    location: Location,
    /// Retention period: any state within it can be restored. It is stored with the backup
    /// [default: the stored period, or else 7d]
    #[arg(long, value_name = "DURATION", value_parser = positive)]
    retention: Option<Duration>,
    /// Interval between snapshots. A restore replays at most the changes of one interval
    #[arg(long, value_name = "DURATION", value_parser = positive, default_value = "6h")]
    snapshot_interval: Duration,
    /// How long to batch changes before writing them. A longer interval creates fewer objects but
    /// increases the lag
    #[arg(long, value_name = "DURATION", value_parser = positive, default_value = "1s")]
    write_interval: Duration,
    /// Encrypt the data to this age public key, which begins with age1. May be repeated
    #[arg(long, value_name = "RECIPIENT", value_delimiter = ',')]
    encrypt_to: Vec<Recipient>,
    /// The IP address and port for /metrics and /readyz
    #[arg(long, value_name = "ADDRESS")]
    http: Option<SocketAddr>,
}

/// Restores the latest or a past state as a member of a new cluster, or as a snapshot file
#[derive(Args)]
#[command(
    after_help = "Example: keystead backup restore /backup --time '10m ago' --data-dir restored"
)]
pub struct Restore {
    #[command(flatten)]
    from: ReadAccess,
    /// Restore the last state that had this revision
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(1..), conflicts_with = "time")]
    revision: Option<i64>,
    /// Restore the state at this time: 2026-01-02T15:04:05Z, the local '2026-01-02 15:04' or 15:04,
    /// '10m ago', or the output of `date`
    #[arg(long, value_name = "TIME", value_parser = timestamp::parse)]
    time: Option<ParsedTime>,
    /// Use only this backup chain. Required if the cluster lost its data, or has reused a revision
    /// number after a restore
    #[arg(long, value_name = "ID")]
    chain: Option<ChainId>,
    /// Write a snapshot file instead of a data directory. Keystead and etcd can be restored from it
    #[arg(long, value_name = "FILE", conflicts_with = "NewMember")]
    snapshot_file: Option<PathBuf>,
    #[command(flatten)]
    member: NewMember,
}

impl Backup {
    /// Only `run` uses the connection options. The other subcommands must not prompt for a
    /// password.
    pub async fn run(self, program: &str, globals: GlobalOptions) -> Result<()> {
        let printer = Printer::new(&globals.write_out, globals.hex)?;
        match self {
            Backup::Run(run) => run.run(Context::new(globals).await?).await,
            Backup::Restore(restore) => {
                with_scratch(async |scratch| restore.run(program, globals.defaults, scratch).await)
                    .await
            }
            Backup::List(location) => {
                let listing = backup::list(&location.open()?).await?;
                warn(&listing.problems);
                warn_of_uncopied(&listing.uncopied);
                printer.print(&Response::Backup(&listing))
            }
            Backup::Verify(verify) => {
                with_scratch(async |scratch| verify.run(printer, scratch).await).await
            }
        }
    }
}

impl Location {
    fn open(&self) -> Result<Storage> {
        Ok(Storage::open(&self.url, self.instance_credentials)?)
    }
}

impl Run {
    async fn run(self, context: Context) -> Result<()> {
        let mut options = Options::default();
        options.retention = self.retention;
        options.snapshot_interval = self.snapshot_interval;
        options.write_interval = self.write_interval;
        options.http = self.http;
        options.recipients = Recipients::new(self.encrypt_to)?;
        let mut signals = StopSignals::listen()?;
        let storage = Storage::create(&self.location.url, self.location.instance_credentials)?;
        service_log::start("keystead_backup")?;
        Ok(backup::run(context.client, storage, options, signals.next()).await?)
    }
}

impl Restore {
    async fn run(self, program: &str, defaults: Defaults, scratch: &Path) -> Result<()> {
        let target = match (self.revision, self.time) {
            (Some(revision), _) => Target::Revision(revision),
            (None, Some(timestamp)) => Target::Time(timestamp.time.into()),
            (None, None) => Target::Newest,
        };
        let identities = Identities::read(&self.from.identity)?;
        let request = |file| backup::Request {
            target,
            chain: self.chain,
            identities,
            file,
            scratch: scratch.to_owned(),
        };
        if let Some(file) = &self.snapshot_file {
            let restored = replay(&self.from.location, request(file.clone())).await?;
            let (keys, revision, file) = (restored.keys, restored.revision, file.display());
            anstream::eprintln!("Saved {keys} keys at revision {revision} to {file}");
            return Ok(());
        }
        let requested = self.member.requested_bump()?;
        let Some((config, _guard)) = self.member.config(defaults).await? else {
            return Ok(());
        };
        if has_peers(&config)
            && self.revision.is_none()
            && !self.time.is_some_and(|it| it.is_universal)
        {
            let example = self
                .time
                .map_or_else(Timestamp::now, |it| it.time)
                .strftime("%FT%TZ");
            return Err(CommandError::arguments(format!(
                "all members need the same state: give each the same --revision, or the same --time with its date and \
                 time zone, such as {example}, or restore each from one --snapshot-file"
            )));
        }
        // etcd has no such command, so no script relies on its default.
        let default_bump = || self.member.default_bump(&config, Defaults::Keystead);
        let bump = requested.map_or_else(default_bump, Ok)?;
        let checked = snapshot::check_member(&config);
        checked.map_err(|error| CommandError::new(Exit::Error, error.to_string()))?;
        let file = scratch.join("restored.db");
        let restored = replay(&self.from.location, request(file.clone())).await?;
        if has_peers(&config) && restored.may_change && self.revision.is_some() {
            return Err(CommandError::arguments(
                "all members need the same state, but the backup agent is running, and may still add leases or users to this \
                 revision: stop the agent, or restore each member from one --snapshot-file",
            ));
        }
        let what = snapshot::Restore {
            file,
            skip_hash_check: false,
            bump,
            keep_leases: self.member.keep_leases,
        };
        self.member.restore(program, defaults, config, what).await
    }
}

/// Writes the snapshot file, and says which state it has.
async fn replay(location: &Location, request: backup::Request) -> Result<backup::Restored> {
    let restored = backup::restore(&location.open()?, request).await?;
    warn(&restored.problems);
    warn_of_uncopied(restored.uncopied.as_slice());
    let (revision, time, chain) = (restored.revision, restored.time, restored.chain);
    anstream::eprintln!("Replayed chain {chain} up to revision {revision}, the state at {time}");
    if let Some(span) = restored.higher {
        let (other, end) = (span.chain, span.last);
        anstream::eprintln!(
            "Warning: chain {other} goes further, to {end}. If the cluster has lost its data since, restore with --chain {other}"
        );
    }
    Ok(restored)
}

impl Verify {
    async fn run(self, printer: Printer, scratch: &Path) -> Result<()> {
        let identities = Identities::read(&self.from.identity)?;
        let storage = self.from.location.open()?;
        // The listing is as old as the verification, which may take long.
        let began = Time::from(Timestamp::now());
        let mut verified = backup::verify(&storage, identities, scratch.to_owned()).await?;
        let listing = &verified.listing;
        printer.print(&Response::Backup(listing))?;
        warn_of_uncopied(&listing.uncopied);
        if !listing.problems.is_empty() {
            for problem in &listing.problems {
                CommandError::new(Exit::Error, problem.to_string()).report(&[]);
            }
            return Err(CommandError::already_reported());
        }

        if let Some(limit) = self.max_age {
            let outcome = check_age(listing.spans.last(), began, limit);
            verified.checklist.record("--max-age".to_owned(), outcome);
        }
        conclude(
            &verified.checklist,
            "the backup has failed its verification",
        )?;
        let (snapshots, chunks) = (verified.snapshots, verified.chunks);
        let verdict = match listing.uncopied.is_empty() {
            true => "intact",
            false => "otherwise intact",
        };
        anstream::eprintln!(
            "The backup is {verdict}. Snapshots checked: {snapshots}, chunks replayed: {chunks}"
        );
        Ok(())
    }
}

/// `newest` is the span from which a restore takes the newest state.
fn check_age(newest: Option<&Span>, now: Time, limit: Duration) -> Outcome {
    let Some(Span { last, .. }) = newest else {
        return Outcome::Failed("no state can be restored".to_owned());
    };
    let age = now.since(last.time);
    if age <= limit {
        return Outcome::Confirmed;
    }
    let age = keystead_duration::format(Duration::from_secs(age.as_secs()));
    Outcome::Failed(format!("the newest state is {age} old: {last}"))
}

fn warn(problems: &[Problem]) {
    for problem in problems {
        report(&format!("Warning: {problem}"));
    }
}

fn warn_of_uncopied(changes: &[Problem]) {
    for missing in changes {
        report(&format!(
            "Warning: {missing}. They are the last ones, so this is expected in a copy of a running backup"
        ));
    }
}

fn positive(text: &str) -> Result<Duration, String> {
    let duration = Some(keystead_duration::parse_with_days(text)?).filter(|it| !it.is_zero());
    duration.ok_or_else(|| "the duration must be above zero".to_owned())
}

impl From<Error> for CommandError {
    fn from(error: Error) -> CommandError {
        match error {
            Error::Cluster(refusal) => CommandError::from(refusal)
                .map_message(|cause| format!("the cluster cannot be read: {cause}")),
            Error::Url(_) => CommandError::arguments(error.to_string()),
            _ => CommandError::new(Exit::Error, error.to_string()),
        }
    }
}
