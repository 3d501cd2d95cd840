//! `cert`: issues, renews, revokes and lists the certificates of users and members, in a directory
//! created by `init`.

mod revoke;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Subcommand, ValueEnum};
use keystead_client::relay::client_among;
use keystead_client::{Access, Client, ConnectOptions, KeyRange, Permission};
use keystead_setup::{
    Changed, ClusterDir, Error, Host, Joining, NewSite, NewUser, Renewal, Revoked, RotationStep,
    certificates,
};
use keystead_status::{Role, Status, split_brain};
use serde_json::json;

use crate::arguments::require_directory;
use crate::command_error::{CommandError, Exit, Result};
use crate::commands::init::{ValidityOption, quoted, start_commands, validity};
use crate::context::{Context, bytes};
use crate::global_options::GlobalOptions;
use crate::output::Printer;
use crate::output::response::Response;
use crate::terminal::report;

/// The default time limit of a call. It leaves time to pass over the endpoints of dead members.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long each endpoint may take when they are compared. Those of dead members take all of it.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(2);

/// Adds users and members to a cluster created by `keystead init`, and renews and revokes its
/// certificates
#[derive(Subcommand)]
#[command(after_help = "Example: keystead cert user cluster worker --prefix app/")]
pub enum Cert {
    /// Creates a user, and writes its profile to DIRECTORY/NAME
    #[command(
        after_help = "Example: keystead cert user cluster worker --prefix app/ --read-prefix config/"
    )]
    User {
        /// The directory created by `keystead init`
        directory: PathBuf,
        /// Name of the user
        name: String,
        /// Grant read and write access to the keys with this prefix. May be repeated
        #[arg(long, value_name = "PREFIX")]
        prefix: Vec<OsString>,
        /// Grant read access to the keys with this prefix. May be repeated
        #[arg(long, value_name = "PREFIX")]
        read_prefix: Vec<OsString>,
        /// Allow a prefix that is empty or has no trailing slash: `app` also matches `app2/db`
        #[arg(long)]
        raw_prefix: bool,
        /// Grant this role. May be repeated
        #[arg(long, value_name = "ROLE")]
        role: Vec<String>,
        /// For a client of the JSON gateway, such as Patroni or APISIX: the user logs in with a
        /// generated password
        #[arg(long)]
        gateway: bool,
        #[command(flatten)]
        validity: ValidityOption,
    },
    /// Recreates a lost admin profile in DIRECTORY/admin. Does not need a running member
    #[command(after_help = "Example: keystead cert admin cluster")]
    Admin {
        /// The directory created by `keystead init`
        directory: PathBuf,
        #[command(flatten)]
        validity: ValidityOption,
    },
    /// Adds a member as a learner, and writes its directory. Once started, it is promoted when it
    /// has caught up
    #[command(after_help = "Example: keystead cert member cluster 10.0.0.4 --replace m3")]
    Member {
        /// The directory created by `keystead init`
        directory: PathBuf,
        /// The name or address of its host, as [NAME=]HOST[:PORT]
        host: Host,
        /// First remove the member with this name or id
        #[arg(long, value_name = "MEMBER")]
        replace: Option<String>,
        /// The site whose cluster it joins [default: that of --replace, or else admin]
        #[arg(long, value_name = "SITE")]
        site: Option<String>,
        #[command(flatten)]
        validity: ValidityOption,
    },
    /// Creates a standby cluster at another site, and adds its endpoints to the users' profiles
    #[command(
        after_help = "Example: keystead cert standby cluster dr 10.0.0.11 10.0.0.12 10.0.0.13"
    )]
    Standby {
        /// The directory created by `keystead init`
        directory: PathBuf,
        /// The name of the site and of its administrator's profile. The site of `keystead init` is
        /// admin
        site: String,
        /// The name or address of each member's host, as [NAME=]HOST[:PORT]
        #[arg(
            value_name = "HOST",
            value_delimiter = ',',
            required_unless_present = "remove"
        )]
        hosts: Vec<Host>,
        /// Rebuild an existing site as a standby with new, empty members, and revoke its old
        /// members
        #[arg(long)]
        replace: bool,
        /// Remove the site, and revoke its members
        #[arg(long, conflicts_with_all = ["hosts", "replace"])]
        remove: bool,
        #[command(flatten)]
        validity: ValidityOption,
    },
    /// Gives members new addresses, to restore or recover the cluster on other hosts. Does not need
    /// a running member
    #[command(
        after_help = "Example: keystead cert relocate cluster m1=10.0.0.11 m2=10.0.0.12 m3=10.0.0.13"
    )]
    Relocate {
        /// The directory created by `keystead init`
        directory: PathBuf,
        /// Each member that moves and its new host, as NAME=HOST[:PORT]
        #[arg(value_name = "HOST", value_delimiter = ',', required = true)]
        hosts: Vec<Host>,
    },
    /// Renews the certificates in the directory. Copy them to the hosts afterwards; no restart is
    /// needed
    // These abbreviations are older than `revoke` and `rotate-ca`.
    #[command(after_help = "Example: keystead cert renew cluster", aliases = ["r", "re"])]
    Renew {
        /// The directory created by `keystead init`
        directory: PathBuf,
        /// The members and profiles to renew [default: all]
        #[arg(value_name = "NAME")]
        names: Vec<String>,
        /// How long the certificates are valid [default: as long as before]
        #[arg(long, value_name = "DURATION", value_parser = validity)]
        validity: Option<Duration>,
        /// Also replace the private keys. The old ones stay valid until
        /// `keystead cert revoke --superseded`
        #[arg(long)]
        new_keys: bool,
    },
    /// Revokes the certificates of users or members on all members, and closes their connections.
    /// Fails unless every site confirms it
    #[command(after_help = "Example: keystead cert revoke cluster worker")]
    Revoke {
        /// The directory created by `keystead init`
        directory: PathBuf,
        /// The users and members [default: repeat all earlier revocations, as needed after a
        /// restore]
        #[arg(value_name = "NAME")]
        names: Vec<String>,
        /// Keep the key in DIRECTORY/NAME valid, and revoke only the earlier ones
        #[arg(long, requires = "names")]
        superseded: bool,
        /// Revoke members even if the remaining members do not form a quorum
        #[arg(long, requires = "names")]
        force: bool,
    },
    /// Rotates the certificate authorities (CAs) in three steps. Copy the files to all hosts after
    /// each step
    #[command(after_help = "Example: keystead cert rotate-ca cluster prepare")]
    RotateCa {
        /// The directory created by `keystead init`
        directory: PathBuf,
        /// The step to perform
        step: Step,
    },
    /// Lists the certificates, when they expire, and which are revoked
    #[command(after_help = "Example: keystead cert list cluster -w table")]
    List {
        /// The directory created by `keystead init`, a member's directory or a profile
        directory: PathBuf,
    },
}

/// The steps of `rotate-ca`, in their order.
#[derive(Clone, Copy, ValueEnum)]
pub enum Step {
    /// Trust the new CAs in addition to the old ones
    Prepare,
    /// Sign all certificates with the new CAs
    Switch,
    /// Stop trusting the old CAs
    Finish,
}

impl Cert {
    pub async fn run(self, globals: GlobalOptions) -> Result<()> {
        let printer = Printer::new(&globals.write_out, globals.hex)?;
        match self {
            Cert::User {
                directory,
                name,
                prefix,
                read_prefix,
                raw_prefix,
                role,
                gateway,
                validity,
            } => {
                for prefix in prefix.iter().chain(&read_prefix) {
                    require_directory(prefix, raw_prefix)?;
                }
                // Of two permissions for one prefix, the later one stays.
                let readable = permissions(Access::Read, read_prefix);
                let user = NewUser {
                    name,
                    permissions: readable
                        .chain(permissions(Access::ReadWrite, prefix))
                        .collect(),
                    roles: role,
                    is_for_gateway: gateway,
                    validity: validity.or_default(),
                };
                add_user(&directory, user, globals, &printer).await
            }
            Cert::Member {
                directory,
                host,
                replace,
                site,
                validity,
            } => {
                let joining = Joining {
                    site: site_to_join(&directory, site, replace.as_deref())?,
                    host,
                    replaces: replace,
                    primary: None,
                    validity: validity.or_default(),
                };
                add_member(&directory, joining, globals, &printer).await
            }
            Cert::Standby {
                directory,
                site,
                hosts,
                replace,
                remove,
                validity,
            } => {
                let site = NewSite {
                    name: site,
                    hosts,
                    replaces: replace,
                    validity: validity.or_default(),
                };
                change_site(&directory, site, remove, globals, &printer).await
            }
            Cert::Admin {
                directory,
                validity,
            } => {
                let profile = ClusterDir::open(&directory)?.reissue_admin(validity.or_default())?;
                let text = format!(
                    "Wrote {}, the profile of the user root. The lost one stays valid until you revoke it:\n  \
                     keystead cert revoke {} admin --superseded",
                    quoted(&profile),
                    quoted(&directory),
                );
                let json = json!({ "profile": profile.to_string_lossy() });
                printer.text_or_json(&text, &json)
            }
            Cert::Relocate { directory, hosts } => relocate(&directory, &hosts, &printer),
            Cert::Renew {
                directory,
                names,
                validity,
                new_keys,
            } => {
                let renewal = Renewal {
                    names,
                    validity,
                    new_keys,
                };
                let renewed = ClusterDir::open(&directory)?.renew(&renewal)?;
                printer.line(&format!(
                    "Renewed these files. Copy them over the old ones; members and clients need no restart.{}",
                    file_list(&renewed, if new_keys { "*.{crt,key}" } else { "*.crt" })
                ))
            }
            Cert::Revoke {
                directory,
                names,
                superseded,
                force,
            } => {
                let which = if superseded {
                    Revoked::Superseded
                } else {
                    Revoked::All
                };
                revoke::revoke(&directory, &names, which, force, globals, &printer).await
            }
            Cert::RotateCa { directory, step } => rotate(&directory, step, &printer),
            Cert::List { directory } => {
                printer.print(&Response::Certificates(&certificates(&directory)?))
            }
        }
    }
}

async fn add_user(
    path: &Path,
    user: NewUser,
    globals: GlobalOptions,
    printer: &Printer,
) -> Result<()> {
    let directory = ClusterDir::open(path)?;
    let client = of_all_sites(&directory, &administrator(path, globals).await?.client)?;
    let (name, is_for_gateway) = (user.name.clone(), user.is_for_gateway);
    let profile = directory.add_user(&client, user).await?;
    printer.line(&format!(
        "Wrote {}, the profile of the user {name}.",
        profile.display()
    ))?;
    if is_for_gateway {
        for file in directory.without_gateway()? {
            report(&format!(
                "Warning: {} turns the gateway off. Set `enable-grpc-gateway: true`, copy the file, and restart the member.",
                quoted(&file)
            ));
        }
    }
    if client.user(&name).await?.roles.is_empty() {
        report(
            "The user has no role, so it cannot access any key until you run `keystead user grant-role`.",
        );
    }
    Ok(())
}

fn site_to_join(path: &Path, site: Option<String>, replaced: Option<&str>) -> Result<String> {
    let directory = ClusterDir::open(path)?;
    match site {
        Some(site) if !directory.sites()?.contains(&site) => Err(Error::NoSite(site).into()),
        Some(site) => Ok(site),
        None => Ok(directory.site_of(replaced)?),
    }
}

async fn add_member(
    path: &Path,
    mut joining: Joining,
    globals: GlobalOptions,
    printer: &Printer,
) -> Result<()> {
    let directory = ClusterDir::open(path)?;
    let context = administrator(path, globals).await?;
    let has_standby = directory.sites()?.len() > 1;
    let mut options = context.options.clone();
    if has_standby && context.has_profile_endpoints {
        options.endpoints = directory.endpoints_of(&joining.site)?;
    }
    let client = client_among(&context.client, options.endpoints.clone())?;
    refuse_split_brain(options).await?;
    let is_primary = Status::from(client.status().await?).role == Role::Primary;
    joining.primary = match (is_primary, has_standby) {
        (true, _) => Some(client.clone()),
        (false, true) => Some(client_among(
            &client,
            directory.endpoints_except(&joining.site)?,
        )?),
        (false, false) => None,
    };
    let (can_revoke, replaced) = (joining.primary.is_some(), joining.replaces.clone());
    let place = replaced
        .as_ref()
        .map_or_else(String::new, |old| format!(" in place of {old}"));
    let changed = directory.add_member(&client, joining).await?;
    if let Some(old) = replaced.filter(|_| !can_revoke) {
        report(&format!(
            "Warning: the certificate of {old} stays valid, because a standby cannot store a revocation."
        ));
    }
    let names = changed.added.iter().map(|it| it.name.as_str());
    printer.line(&format!(
        "Added the learner {}{place}. It is promoted to a voting member when it has caught up.\n{}",
        String::from_iter(names),
        next_steps(path, &changed),
    ))
}

/// After a forced recovery, the dropped members may still run as a cluster. A change must not go to
/// that one by chance.
async fn refuse_split_brain(mut options: ConnectOptions) -> Result<()> {
    (options.wait_for_server, options.call.deadline) = (false, COMPARISON_TIMEOUT);
    options.dial_timeout = COMPARISON_TIMEOUT;
    let Some(finding) = split_brain(&options).await else {
        return Ok(());
    };
    let message = format!(
        "{} Nothing was changed; `keystead status` lists them",
        finding.sentence
    );
    Err(CommandError::new(Exit::Error, message))
}

async fn change_site(
    path: &Path,
    site: NewSite,
    remove: bool,
    globals: GlobalOptions,
    printer: &Printer,
) -> Result<()> {
    let (directory, name) = (ClusterDir::open(path)?, site.name.clone());
    let others = directory.endpoints_except(&name)?;
    if others.is_empty() {
        return Err(Error::LastSite(name).into());
    }
    let primary = client_among(&administrator(path, globals).await?.client, others)?;
    let (done, changed) = if remove {
        let changed = directory
            .remove_site(&primary, &name, site.validity)
            .await?;
        (
            format!("Removed the site {name}. Stop its members."),
            changed,
        )
    } else {
        let profile = quoted(&path.join(&name));
        let done = format!("Created the standby {name}. Manage it with the profile {profile}.");
        (done, directory.add_site(&primary, site).await?)
    };
    let added = changed.added.iter().map(|it| it.dir.to_string_lossy());
    let updated = changed.updated.iter().map(|it| it.to_string_lossy());
    let json = json!({ "added": Vec::from_iter(added), "updated": Vec::from_iter(updated) });
    printer.text_or_json(&format!("{done}\n{}", next_steps(path, &changed)), &json)
}

fn relocate(path: &Path, hosts: &[Host], printer: &Printer) -> Result<()> {
    let changed = Changed {
        updated: ClusterDir::open(path)?.relocate(hosts)?,
        ..Changed::default()
    };
    let text = format!(
        "Wrote the new addresses. The cluster uses them once it is restored or recovered there.\n{}",
        next_steps(path, &changed)
    );
    let updated = changed.updated.iter().map(|it| it.to_string_lossy());
    printer.text_or_json(&text, &json!({ "updated": Vec::from_iter(updated) }))
}

/// What to copy and to start after a change of the members.
fn next_steps(path: &Path, changed: &Changed) -> String {
    let mut text = match changed.added.is_empty() {
        true => String::new(),
        false => start_commands(&changed.added),
    };
    if !changed.updated.is_empty() {
        text += &format!(
            "Copy these changed files to their members, which read them at their next start:{}\n",
            file_list(&changed.updated, "*")
        );
    }
    let path = quoted(path);
    text + &format!(
        "Copy the `endpoints` files of the profiles in {path} to the clients that use them."
    )
}

/// A client that finds the primary among all sites of the directory.
fn of_all_sites(directory: &ClusterDir, admin: &Client) -> Result<Client> {
    let (sites, mut endpoints) = (directory.sites()?, admin.endpoints().to_vec());
    if sites.len() < 2 {
        return Ok(admin.clone());
    }
    for site in sites {
        let mut more = directory.endpoints_of(&site)?;
        more.retain(|it| !endpoints.contains(it));
        endpoints.extend(more);
    }
    Ok(client_among(admin, endpoints)?)
}

fn rotate(path: &Path, step: Step, printer: &Printer) -> Result<()> {
    let (step, done, next) = match step {
        Step::Prepare => (
            RotationStep::Prepare,
            "Added the new CAs to",
            ", and then run the step `switch`",
        ),
        Step::Switch => (
            RotationStep::Switch,
            "The new CAs have signed",
            ", and then run the step `finish`",
        ),
        Step::Finish => (RotationStep::Finish, "Removed the old CAs from", ""),
    };
    let changed = ClusterDir::open(path)?.rotate(step)?;
    let files = file_list(&changed, "*.crt");
    let text = format!("{done} these files. Copy them to all members and clients{next}.{files}");
    let json =
        json!({ "directories": Vec::from_iter(changed.iter().map(|it| it.to_string_lossy())) });
    printer.text_or_json(&text, &json)
}

fn file_list(directories: &[PathBuf], pattern: &str) -> String {
    let lines = directories
        .iter()
        .map(|it| format!("\n  {}/{pattern}", quoted(it)));
    lines.collect()
}

/// Connects with the directory's own profile, because the environment may name another cluster.
async fn administrator(directory: &Path, mut globals: GlobalOptions) -> Result<Context> {
    let profile = ClusterDir::admin(directory);
    if matches!(profile.try_exists(), Ok(false)) {
        return Err(Error::NoAdmin(profile).into());
    }
    globals.choose_profile(profile);
    let mut context = Context::new(globals).await?;
    context.client = context
        .client
        .with_deadline(context.explicit_timeout.unwrap_or(TIMEOUT));
    Ok(context)
}

fn permissions(access: Access, prefixes: Vec<OsString>) -> impl Iterator<Item = Permission> {
    prefixes.into_iter().map(move |prefix| Permission {
        access,
        keys: KeyRange::prefix(bytes(&prefix)),
    })
}
