//! `cert`: gives users and members their folders, renews certificates and lists their ends, in a folder of `init`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use keystead_client::{Access, Client, KeyRange, Permission};
use keystead_setup::{ClusterFolder, Host, Joining, NewUser, certificates};

use crate::command_error::Result;
use crate::commands::init::{ValidityOption, quoted, start_commands, validity};
use crate::context::{Context, bytes};
use crate::global_options::GlobalOptions;
use crate::output::Printer;
use crate::output::answer::Answer;
use crate::terminal::report;

/// The default time limit of a call. It leaves time to pass over the endpoints of dead members.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Adds users and members to a cluster of `keystead init`, and renews its certificates
#[derive(Subcommand)]
#[command(after_help = "Example: keystead cert user cluster worker --prefix app/")]
pub enum Cert {
    /// Creates a user, and writes its profile to FOLDER/NAME
    #[command(
        after_help = "Example: keystead cert user cluster worker --prefix app/ --read-prefix config/"
    )]
    User {
        /// The folder that `keystead init` wrote
        folder: PathBuf,
        /// Name of the user
        name: String,
        /// Let the user read and write the keys that begin with this. May be repeated
        #[arg(long, value_name = "PREFIX")]
        prefix: Vec<OsString>,
        /// Let the user read the keys that begin with this. May be repeated
        #[arg(long, value_name = "PREFIX")]
        read_prefix: Vec<OsString>,
        /// Grant this role. May be repeated
        #[arg(long, value_name = "ROLE")]
        role: Vec<String>,
        #[command(flatten)]
        validity: ValidityOption,
    },
    /// Adds a member as a learner, and writes its folder. Once started, it gets its vote when it has caught up
    #[command(after_help = "Example: keystead cert member cluster 10.0.0.4 --replace m3")]
    Member {
        /// The folder that `keystead init` wrote
        folder: PathBuf,
        /// The name or address of its host, as [NAME=]HOST[:PORT]
        host: Host,
        /// First remove the member with this name or id
        #[arg(long, value_name = "MEMBER")]
        replace: Option<String>,
        #[command(flatten)]
        validity: ValidityOption,
    },
    /// Renews the certificates in the folder. Copy them to the hosts afterwards; no restart is needed
    #[command(after_help = "Example: keystead cert renew cluster")]
    Renew {
        /// The folder that `keystead init` wrote
        folder: PathBuf,
        /// The members and profiles to renew [default: all]
        #[arg(value_name = "NAME")]
        names: Vec<String>,
        /// How long the certificates are valid [default: as long as before]
        #[arg(long, value_name = "DURATION", value_parser = validity)]
        validity: Option<Duration>,
    },
    /// Lists when each certificate ends
    #[command(after_help = "Example: keystead cert list cluster -w table")]
    List {
        /// The folder that `keystead init` wrote, a member's folder or a profile
        folder: PathBuf,
    },
}

impl Cert {
    pub async fn run(self, globals: GlobalOptions) -> Result<()> {
        let printer = Printer::new(&globals.write_out, globals.hex)?;
        match self {
            Cert::User {
                folder,
                name,
                prefix,
                read_prefix,
                role,
                validity,
            } => {
                // Of two permissions for one prefix, the later one stays.
                let readable = permissions(Access::Read, read_prefix);
                let user = NewUser {
                    name,
                    permissions: readable
                        .chain(permissions(Access::ReadWrite, prefix))
                        .collect(),
                    roles: role,
                    validity: validity.or_default(),
                };
                add_user(&folder, user, globals, &printer).await
            }
            Cert::Member {
                folder,
                host,
                replace,
                validity,
            } => {
                let joining = Joining {
                    host,
                    replaces: replace,
                    validity: validity.or_default(),
                };
                add_member(&folder, joining, globals, &printer).await
            }
            Cert::Renew {
                folder,
                names,
                validity,
            } => {
                let renewed = ClusterFolder::open(&folder)?.renew(&names, validity)?;
                let files = renewed.iter().map(|it| format!("\n  {}/*.crt", quoted(it)));
                printer.line(&format!(
                    "Renewed these files. Copy them over the old ones; members and clients need no restart.{}",
                    String::from_iter(files)
                ))
            }
            Cert::List { folder } => printer.print(&Answer::Certificates(&certificates(&folder)?)),
        }
    }
}

async fn add_user(
    path: &Path,
    user: NewUser,
    globals: GlobalOptions,
    printer: &Printer,
) -> Result<()> {
    let folder = ClusterFolder::open(path)?;
    let client = administrator(path, globals).await?;
    let name = user.name.clone();
    let profile = folder.add_user(&client, user).await?;
    printer.line(&format!(
        "Wrote {}, the profile of the user {name}.",
        profile.display()
    ))?;
    if client.user(&name).await?.roles.is_empty() {
        report(
            "The user has no role, so it may use no key until `keystead user grant-role` gives it one.",
        );
    }
    Ok(())
}

async fn add_member(
    path: &Path,
    joining: Joining,
    globals: GlobalOptions,
    printer: &Printer,
) -> Result<()> {
    let folder = ClusterFolder::open(path)?;
    let client = administrator(path, globals).await?;
    let replaced = joining.replaces.as_ref();
    let place = replaced.map_or_else(String::new, |old| format!(" in the place of {old}"));
    let member = folder.add_member(&client, joining).await?;
    printer.line(&format!(
        "Added the learner {}{place}. It gets its vote when it has caught up.\n{}\
         The profiles in {} have its endpoint now. Copy their file `endpoints` to where they are used.",
        member.name,
        start_commands(std::slice::from_ref(&member)),
        path.display(),
    ))
}

/// Connects with the folder's own profile, because the environment may name another cluster.
async fn administrator(folder: &Path, mut globals: GlobalOptions) -> Result<Client> {
    globals.choose_profile(ClusterFolder::admin(folder));
    let context = Context::new(globals).await?;
    Ok(context
        .client
        .with_deadline(context.explicit_timeout.unwrap_or(TIMEOUT)))
}

fn permissions(access: Access, prefixes: Vec<OsString>) -> impl Iterator<Item = Permission> {
    prefixes.into_iter().map(move |prefix| Permission {
        access,
        keys: KeyRange::prefix(bytes(&prefix)),
    })
}
