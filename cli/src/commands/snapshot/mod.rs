//! `snapshot`: saves a member's data to a file, and restores members from one. `status`, `verify`
//! and `restore` work on files without any server, as in etcdutl.

mod save;
mod source;

use std::cell::RefCell;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use keystead_config::{Defaults, parse_urls, read_config_file, read_environment};
use keystead_server::config::{ClusterState, DEFAULT_PEER_URL};
use keystead_server::snapshot::{Bump, Progress, RestoreError, Restored};
use keystead_server::{BootstrapError, Config, RestoreGuard, offline, snapshot};
use serde_json::json;

use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::data_owner::NewOwner;
use crate::etcdutl_texts::{digest_error, log_restore};
use crate::global_options::GlobalOptions;
use crate::output::Printer;
use crate::output::response::Response;
use crate::progress_bar::with_bar;
use crate::scratch::{interruptible, with_scratch};

/// The file name that means stdout or stdin.
const STREAM: &str = "-";

/// Saves the data of a member, and restores members from a file
#[derive(Subcommand)]
#[command(after_help = "Example: keystead snapshot save backup.db")]
pub enum Snapshot {
    /// Saves a snapshot to a file, from which Keystead and etcd can be restored
    #[command(
        after_help = "Example: keystead snapshot save /backup/$(date +%F).db && keystead snapshot verify /backup/$(date +%F).db"
    )]
    Save {
        /// Name of the file, or - for stdout. The file appears only when the snapshot is complete
        #[arg(value_name = "FILE", num_args = 0..)]
        args: Vec<String>,
        /// Save what is there even if the member's store lacks data
        #[arg(long)]
        allow_damaged: bool,
    },
    Status(Status),
    Verify(Verify),
    Restore(Box<Restore>),
}

/// Shows hash, revision, number of keys, size and version of a snapshot file
#[derive(Args)]
#[command(after_help = "Example: keystead snapshot status backup.db -w table")]
pub struct Status {
    /// Name of the file, - for stdin, or the data directory of an etcd member
    #[arg(value_name = "FILE", num_args = 0..)]
    args: Vec<String>,
}

/// Checks a snapshot file as strictly as a restore does. Needs space for the data in TMPDIR
#[derive(Args)]
#[command(after_help = "Example: keystead snapshot verify backup.db")]
pub struct Verify {
    /// Name of the file, or - for stdin
    file: String,
}

/// Creates the data directory of a member of a new cluster from a snapshot file
#[derive(Args)]
#[command(
    after_help = "Example: keystead snapshot restore backup.db --data-dir m1.keystead && keystead serve --data-dir m1.keystead"
)]
pub struct Restore {
    /// Name of the file, - for stdin, or the data directory of a stopped etcd member
    #[arg(value_name = "FILE", num_args = 0..)]
    args: Vec<String>,
    #[command(flatten)]
    member: NewMember,
    /// Accept a file without the right SHA-256 at its end, such as a copy of a member's database
    #[arg(long)]
    skip_hash_check: bool,
    /// Accepted but ignored: the store sets the size itself
    #[arg(long, value_name = "BYTES", default_value_t = 0, hide = true)]
    initial_memory_map_size: u64,
}

/// The member that a restore creates.
#[derive(Args)]
pub struct NewMember {
    /// The member's configuration file, from which its name, directories and cluster are taken
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = ["name", "data_dir", "wal_dir", "initial_cluster", "initial_cluster_token", "initial_advertise_peer_urls"]
    )]
    config_file: Option<String>,
    /// Do nothing if the data directory has been used, as an init container must
    #[arg(long)]
    skip_if_exists: bool,
    /// Wait until all initial members report that they have no cluster, and do nothing if one has a
    /// leader. Needs the start mode auto and the peer settings, in --config-file or ETCD_*
    /// environment variables
    #[arg(long, env = "KEYSTEAD_SKIP_IF_CLUSTER_EXISTS")]
    skip_if_cluster_exists: bool,
    /// The member's name
    #[arg(long, value_name = "NAME", default_value_t = Config::default().name)]
    name: String,
    /// The new data directory [default: NAME.keystead, or NAME.etcd if the binary is invoked under
    /// the name of an etcd tool]
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<OsString>,
    /// The directory in which the member will keep its log. It must be missing or empty
    #[arg(long, value_name = "DIRECTORY")]
    wal_dir: Option<OsString>,
    /// All members of the new cluster: NAME=URL, separated by commas [default: this member]
    #[arg(long, value_name = "MEMBERS")]
    initial_cluster: Option<String>,
    /// Distinguishes clusters whose members have the same URLs
    #[arg(long, value_name = "TOKEN", default_value_t = Config::default().cluster_token)]
    initial_cluster_token: String,
    /// The URLs at which the other members reach this one, separated by commas
    #[arg(long, value_name = "URLS", default_value = DEFAULT_PEER_URL)]
    initial_advertise_peer_urls: String,
    /// Increase the revision by this much, so that clients notice that writes were lost. Needs
    /// --mark-compacted, except that 0 keeps the revision and the history
    #[arg(long, value_name = "N")]
    bump_revision: Option<u64>,
    /// Compact all revisions before the increased one. Needs --bump-revision
    #[arg(long)]
    mark_compacted: bool,
    /// Continue at this revision, and compact all earlier ones. Several members need the same one,
    /// such as a result of `date +%s0000` [default: from the clock, for a single member]
    #[arg(long, value_name = "N", conflicts_with = "bump_revision", value_parser = clap::value_parser!(i64).range(2..1 << 62))]
    bump_to_revision: Option<i64>,
    /// Let clients continue to renew their leases, and keep the revision unless a flag raises it.
    /// Only safe if nothing was written after the restored state
    #[arg(long)]
    pub(super) keep_leases: bool,
}

impl Snapshot {
    /// Only `save` uses the connection options. The other subcommands must not prompt for a
    /// password.
    pub async fn run(self, program: &str, globals: GlobalOptions) -> Result<()> {
        match self {
            Snapshot::Save {
                args,
                allow_damaged,
            } => save::save(&args, allow_damaged, Context::new(globals).await?).await,
            Snapshot::Status(status) => {
                status
                    .run(Printer::new(&globals.write_out, globals.hex)?)
                    .await
            }
            Snapshot::Verify(verify) => {
                verify
                    .run(Printer::new(&globals.write_out, globals.hex)?)
                    .await
            }
            Snapshot::Restore(restore) => restore.run(program, globals.defaults).await,
        }
    }
}

impl Status {
    pub async fn run(self, printer: Printer) -> Result<()> {
        let [path] = &self.args[..] else {
            return Err(CommandError::arguments(
                "snapshot status requires exactly one argument",
            ));
        };
        with_input(snapshot_file(path)?, async |path| {
            let status = with_bar(move |progress| snapshot::status(&path, progress)).await?;
            printer.print(&Response::FileStatus(&status))
        })
        .await
    }
}

impl Verify {
    /// Restores a member in a temporary directory, so that no check of a restore can be missing.
    async fn run(self, printer: Printer) -> Result<()> {
        let restore = async |file, data_dir| {
            let config = Config {
                data_dir,
                ..Config::default()
            };
            let what = snapshot::Restore {
                file,
                ..snapshot::Restore::default()
            };
            let restoring = with_bar(move |progress| snapshot::restore(&config, &what, progress));
            let Restored { keys, revision } = restoring.await?;
            let text = format!("The snapshot can be restored. Keys: {keys}, revision: {revision}");
            printer.text_or_json(&text, &json!({ "keys": keys, "revision": revision }))
        };
        with_input(snapshot_file(&self.file)?, async |file| {
            with_scratch(async |scratch| restore(file, scratch.join("member")).await).await
        })
        .await
    }
}

/// Runs `work` on a snapshot file. A snapshot is not read in order, so stdin is first copied to a
/// temporary file.
async fn with_input(path: PathBuf, work: impl AsyncFnOnce(PathBuf) -> Result<()>) -> Result<()> {
    if path.as_os_str() != STREAM {
        return work(path).await;
    }
    if io::stdin().is_terminal() {
        return Err(terminal_error("stdin"));
    }
    with_scratch(async |scratch| {
        let path = scratch.join("stdin");
        let mut options = File::options();
        let mut file = options
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path)?;
        let copied = blocking(move || io::copy(&mut io::stdin(), &mut file)).await;
        copied.map_err(|error| {
            CommandError::new(Exit::Io, format!("cannot copy stdin to TMPDIR: {error}"))
        })?;
        work(path).await
    })
    .await
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

fn terminal_error(stream: &str) -> CommandError {
    CommandError::arguments(format!(
        "{stream} is a terminal, which would corrupt the snapshot: redirect it, and run kubectl or docker without -t"
    ))
}

/// Refuses a Keystead member in the place of a file. Runbooks for etcd pass a member's database.
fn snapshot_file(name: &str) -> Result<PathBuf> {
    let path = PathBuf::from(name);
    let Ok(Some(dir)) = offline::member_at(&path) else {
        return Ok(path);
    };
    let message = format!(
        "{} is the data directory of a Keystead member, which holds no snapshot file: start the member, after \
         `keystead recover` if its cluster is lost, and run `keystead snapshot save`",
        dir.display()
    );
    Err(CommandError::new(Exit::Error, message))
}

impl Restore {
    /// `program` is the name by which this program was called.
    pub async fn run(self, program: &str, defaults: Defaults) -> Result<()> {
        if self.member.skip_if_cluster_exists {
            // It may wait indefinitely, and the first process of a container ignores signals that
            // it does not handle.
            return interruptible(self.restore(program, defaults)).await;
        }
        self.restore(program, defaults).await
    }

    async fn restore(self, program: &str, defaults: Defaults) -> Result<()> {
        let [file] = &self.args[..] else {
            return Err(CommandError::arguments(
                "snapshot restore requires exactly one argument",
            ));
        };
        let requested = self.member.requested_bump()?;
        if self.initial_memory_map_size != 0 {
            anstream::eprintln!(
                "Warning: --initial-memory-map-size is ignored: the store sets the size itself"
            );
        }
        let file = snapshot_file(file)?;
        let Some((config, _guard)) = self.member.config(defaults).await? else {
            return Ok(());
        };
        let bump = requested.map_or_else(|| self.member.default_bump(&config, defaults), Ok)?;
        with_input(file, async |file| {
            let what = snapshot::Restore {
                file,
                skip_hash_check: self.skip_hash_check,
                bump,
                keep_leases: self.member.keep_leases,
            };
            self.member.restore(program, defaults, config, what).await
        })
        .await
    }
}

/// Restores, with etcdutl's log lines, and with its words before the cause of a refusal.
fn restore_as_etcdutl(
    config: &Config,
    what: &snapshot::Restore,
    progress: &Progress,
) -> io::Result<Restored> {
    let restored = snapshot::restore(config, what, progress).map_err(|error| {
        let is_checked = matches!(error, RestoreError::File(_)) && !what.skip_hash_check;
        match is_checked.then(|| digest_error(&what.file)).flatten() {
            Some(cause) => io::Error::other(format!("{cause}: {error}")),
            None => io::Error::other(error),
        }
    })?;
    log_restore(config, &what.file).map_err(io::Error::other)?;
    Ok(restored)
}

impl NewMember {
    /// How the flags increase the revision, if they say.
    pub fn requested_bump(&self) -> Result<Option<Bump>> {
        if let Some(revision) = self.bump_to_revision {
            return Ok(Some(Bump::To(revision)));
        }
        if self.mark_compacted != self.bump_revision.is_some_and(|count| count > 0) {
            return Err(CommandError::arguments(
                "--bump-revision and --mark-compacted can only be used together",
            ));
        }
        Ok(self.bump_revision.map(|count| match count {
            0 => Bump::None,
            count => Bump::By(count),
        }))
    }

    /// Makes fencing tokens rise, unless the user has declared that no write is lost.
    pub fn default_bump(&self, config: &Config, defaults: Defaults) -> Result<Bump> {
        if defaults == Defaults::Etcd || self.keep_leases {
            return Ok(Bump::None);
        }
        let revision = snapshot::clock_revision();
        if has_peers(config) {
            return Err(CommandError::arguments(format!(
                "all members must continue at one new revision, so that fencing tokens rise: give each of them \
                 --bump-to-revision {revision}. If no write is lost, --bump-revision 0 keeps the revision"
            )));
        }
        Ok(Bump::AtLeastTo(revision))
    }

    /// Restores the member with a progress bar, and says how to start it.
    pub async fn restore(
        &self,
        program: &str,
        defaults: Defaults,
        config: Config,
        what: snapshot::Restore,
    ) -> Result<()> {
        let server = match defaults {
            Defaults::Keystead => "keystead serve",
            Defaults::Etcd => "etcd",
        };
        let dir = config.data_dir.display().to_string();
        let flags = match &self.config_file {
            Some(file) => format!("--config-file {file}"),
            None => format!("--name {} --data-dir {dir}", config.name),
        };
        let members = snapshot::initial_members(&config).map_or(Vec::new(), |(_, members)| members);
        let owner = NewOwner::of(&config.data_dir);
        let restored = match program {
            "etcdutl" => {
                with_bar(move |progress| restore_as_etcdutl(&config, &what, progress)).await?
            }
            _ => with_bar(move |progress| snapshot::restore(&config, &what, progress)).await?,
        };
        if let Some(owner) = owner {
            owner.apply();
        }
        let Restored { keys, revision } = restored;
        anstream::eprintln!(
            "Restored {keys} keys at revision {revision} to {dir}. Start the member with `{server} {flags}`"
        );
        if self.config_file.is_some() {
            let mut names = Vec::from_iter(members.into_iter().map(|member| member.name));
            names.sort();
            anstream::eprintln!(
                "The restored cluster has these members, and each needs the same state: {}",
                names.join(", ")
            );
        }
        Ok(())
    }

    /// The member as `keystead serve` would start it in a new cluster. `None` if it needs no
    /// restore.
    pub async fn config(
        &self,
        defaults: Defaults,
    ) -> Result<Option<(Config, Option<RestoreGuard>)>> {
        let failed = |message| CommandError::new(Exit::Error, message);
        let config = match &self.config_file {
            Some(file) => read_config_file(file, defaults).map_err(failed)?,
            None => self.config_from_flags(defaults)?,
        };
        if config.discovery.is_some() {
            return Err(failed(
                "a restore needs initial-cluster in place of discovery".to_owned(),
            ));
        }
        let is_unlisted = || {
            let planned = snapshot::initial_members(&config);
            matches!(
                planned,
                Err(RestoreError::Bootstrap(BootstrapError::LocalNameMissing(_)))
            )
        };
        let skipped = if config.cluster_state == ClusterState::Auto && is_unlisted() {
            "this member is not in initial-cluster, and gets its data from the restored members"
        } else if self.skip_if_exists
            && snapshot::was_used(&config.data_dir).map_err(|it| failed(it.to_string()))?
        {
            "the data directory has been used"
        } else if !self.skip_if_cluster_exists {
            return Ok(Some((config, None)));
        } else if let Some(guard) = acquire_guard(&config).await? {
            return Ok(Some((config, Some(guard))));
        } else {
            "the cluster exists, and this member gets its data from there"
        };
        anstream::eprintln!("Nothing was restored: {skipped}");
        Ok(None)
    }

    fn config_from_flags(&self, defaults: Defaults) -> Result<Config> {
        let urls = parse_urls(&self.initial_advertise_peer_urls);
        let urls = urls.map_err(|message| CommandError::new(Exit::Error, message))?;
        // As in etcdutl, an empty value counts as none.
        let non_empty =
            |dir: &Option<OsString>| dir.clone().filter(|dir| !dir.is_empty()).map(PathBuf::from);
        let data_dir = non_empty(&self.data_dir).unwrap_or_else(|| defaults.data_dir(&self.name));
        let base = match self.skip_if_cluster_exists {
            true => read_environment(defaults).map_err(CommandError::arguments)?,
            false => Config::default(),
        };
        Ok(Config {
            name: self.name.clone(),
            data_dir,
            wal_dir: non_empty(&self.wal_dir),
            initial_cluster: self.initial_cluster.clone().or(base.initial_cluster),
            cluster_token: self.initial_cluster_token.clone(),
            advertise_peer_urls: urls.iter().map(ToString::to_string).collect(),
            cluster_state: base.cluster_state,
            join_peer_urls: base.join_peer_urls,
            listen_peer: base.listen_peer,
            peer_tls: base.peer_tls,
            ..Config::default()
        })
    }
}

/// Whether the restored cluster has other members, which must get the same state.
pub fn has_peers(config: &Config) -> bool {
    let members = config.initial_cluster.iter().flat_map(|it| it.split(','));
    let mut names = members.filter_map(|member| member.split_once('='));
    names.any(|(name, _)| name != config.name)
}

/// Waits for the other members, and prints each new reason for that. `None` if they have a cluster.
async fn acquire_guard(config: &Config) -> Result<Option<RestoreGuard>> {
    if config.cluster_state != ClusterState::Auto {
        return Err(CommandError::arguments(
            "--skip-if-cluster-exists needs the start mode auto, in --config-file or ETCD_INITIAL_CLUSTER_STATE",
        ));
    }
    let printed = RefCell::new(String::new());
    let waiting = |reason: &str| {
        if printed.replace(reason.to_owned()) != reason {
            anstream::eprintln!("Waiting to restore: {reason}");
        }
    };
    let guard = RestoreGuard::acquire(config, &waiting).await;
    guard.map_err(|error| CommandError::new(Exit::Error, error.to_string()))
}
