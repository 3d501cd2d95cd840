//! `role`: manages roles and their permissions.

use std::ffi::{OsStr, OsString};

use clap::Subcommand;
use keystead_client::{Access, KeyRange, Permission};
use keystead_config::Defaults;

use crate::arguments::{RangeConfirmation, RangeFlags, refuse_surplus};
use crate::command_error::{CommandError, Result};
use crate::context::{Context, bytes};
use crate::output::response::Response;

/// Manages roles and their permissions
#[derive(Subcommand)]
#[command(after_help = "Example: keystead role grant-permission readers read config/ --prefix")]
pub enum Role {
    /// Adds a role without permissions
    #[command(after_help = "Example: keystead role add readers")]
    Add {
        /// Role name
        #[arg(value_name = "ROLE", num_args = 0..)]
        args: Vec<String>,
    },
    /// Deletes a role
    #[command(after_help = "Example: keystead role delete readers")]
    Delete {
        /// Role name
        #[arg(value_name = "ROLE", num_args = 0..)]
        args: Vec<String>,
    },
    /// Shows the permissions of a role
    #[command(after_help = "Example: keystead role get readers")]
    Get {
        /// Role name
        #[arg(value_name = "ROLE", num_args = 0..)]
        args: Vec<String>,
    },
    /// Lists the roles
    #[command(after_help = "Example: keystead role list")]
    List {
        #[arg(hide = true, num_args = 0..)]
        args: Vec<String>,
    },
    /// Permits a role to read or write a key or a range of keys
    #[command(after_help = "Example: keystead role grant-permission readers read config/ --prefix")]
    GrantPermission {
        /// The role, the permission (read, write or readwrite), and the key or range
        #[arg(value_names = ["ROLE", "ACCESS", "KEY", "RANGE_END"], num_args = 0..)]
        args: Vec<OsString>,
        #[command(flatten)]
        wide: RangeFlags,
        #[command(flatten)]
        confirmation: RangeConfirmation,
    },
    /// Revokes a permission. The key or range must be exactly the one that was granted
    #[command(after_help = "Example: keystead role revoke-permission readers config/ --prefix")]
    RevokePermission {
        /// The role, and the key or range
        #[arg(value_names = ["ROLE", "KEY", "RANGE_END"], num_args = 0..)]
        args: Vec<OsString>,
        #[command(flatten)]
        wide: RangeFlags,
    },
}

impl Role {
    pub async fn run(self, context: Context) -> Result<()> {
        let client = &context.client;
        let (header, message) = match self {
            Role::Get { args } => {
                let usage = "role get command requires role name as its argument";
                let name = only(&args, usage)?;
                let role = &client.role(name).await?;
                return context.print(&Response::Role { name, role });
            }
            Role::List { args } => {
                let [] = &args[..] else {
                    return Err(CommandError::arguments(
                        "role list command requires no arguments",
                    ));
                };
                return context.print(&Response::Roles(&client.roles().await?));
            }
            Role::Add { args } => {
                let usage = "role add command requires role name as its argument";
                let name = only(&args, usage)?;
                (client.add_role(name).await?, format!("Role {name} created"))
            }
            Role::Delete { args } => {
                let usage = "role delete command requires role name as its argument";
                let name = only(&args, usage)?;
                (
                    client.delete_role(name).await?,
                    format!("Role {name} deleted"),
                )
            }
            Role::GrantPermission {
                args,
                wide,
                confirmation,
            } => {
                let [name, access, key, rest @ ..] = &args[..] else {
                    return Err(CommandError::arguments(
                        "role grant command requires role name, permission type, and key [endkey] as its argument",
                    ));
                };
                let name = name.to_string_lossy().into_owned();
                let access = access_named(access)?;
                refuse_surplus(&args, 4)?;
                let keys = permitted_keys(key, rest.first(), &wide)?;
                if context.defaults == Defaults::Keystead {
                    confirmation.check(key, rest.first(), &wide)?;
                }
                let permission = Permission { access, keys };
                let header = client.grant_permission(&name, permission).await?;
                (header, format!("Role {name} updated"))
            }
            Role::RevokePermission { args, wide } => {
                let [name, key, rest @ ..] = &args[..] else {
                    return Err(CommandError::arguments(
                        "role revoke-permission command requires role name and key [endkey] as its argument",
                    ));
                };
                let name = name.to_string_lossy().into_owned();
                refuse_surplus(&args, 3)?;
                let keys = permitted_keys(key, rest.first(), &wide)?;
                let header = client.revoke_permission(&name, keys.clone()).await?;
                let key = key.to_string_lossy();
                let range = match &keys.end[..] {
                    [] => format!("key {key}"),
                    [0] => format!("range [{key}, <open ended>"),
                    end => format!("range [{key}, {})", String::from_utf8_lossy(end)),
                };
                (
                    header,
                    format!("Permission of {range} is revoked from role {name}"),
                )
            }
        };
        context.print(&Response::Done {
            message: &message,
            header: &header,
        })
    }
}

fn permitted_keys(key: &OsStr, end: Option<&OsString>, flags: &RangeFlags) -> Result<KeyRange> {
    let wide = flags.prefix || flags.from_key;
    let key = bytes(key);
    // A permission cannot start at the empty key, so it starts at the smallest possible one.
    match end {
        _ if flags.prefix && flags.from_key => Err(CommandError::arguments(
            "--from-key and --prefix flags are mutually exclusive",
        )),
        None if key.is_empty() && wide => Ok(KeyRange::all()),
        _ if key.is_empty() && !wide => Ok(KeyRange::key(&b"\0"[..])),
        Some(_) if wide => {
            let flag = if flags.prefix {
                "--prefix"
            } else {
                "--from-key"
            };
            let message = format!("unexpected endkey argument with {flag} flag");
            Err(CommandError::arguments(message))
        }
        Some(end) => Ok(KeyRange::between(key, bytes(end))),
        None if flags.prefix => Ok(KeyRange::prefix(key)),
        None if flags.from_key => Ok(KeyRange::from_key(key)),
        None => Ok(KeyRange::key(key)),
    }
}

fn only<'a>(args: &'a [String], usage: &str) -> Result<&'a str> {
    match args {
        [name] => Ok(name),
        _ => Err(CommandError::arguments(usage)),
    }
}

fn access_named(arg: &OsStr) -> Result<Access> {
    match arg.to_string_lossy().to_ascii_uppercase().as_str() {
        "READ" => Ok(Access::Read),
        "WRITE" => Ok(Access::Write),
        "READWRITE" => Ok(Access::ReadWrite),
        _ => Err(CommandError::arguments("invalid permission type")),
    }
}
