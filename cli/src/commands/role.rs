//! `role`: manages roles and their permissions.

use std::ffi::{OsStr, OsString};

use clap::{Args, Subcommand};
use keystead_client::{Access, KeyRange, Permission};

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

/// Options that extend a single key to a range.
#[derive(Args)]
pub struct RangeFlags {
    /// All keys with this prefix
    #[arg(long)]
    prefix: bool,
    /// All keys from this one on
    #[arg(long)]
    from_key: bool,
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
            Role::GrantPermission { args, wide } => {
                let [name, access, key, rest @ ..] = &args[..] else {
                    return Err(CommandError::arguments(
                        "role grant command requires role name, permission type, and key [endkey] as its argument",
                    ));
                };
                let name = name.to_string_lossy().into_owned();
                let access = access_named(access)?;
                let keys = wide.keys(key, rest.first())?;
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
                let keys = wide.keys(key, rest.first())?;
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

impl RangeFlags {
    fn keys(&self, key: &OsStr, end: Option<&OsString>) -> Result<KeyRange> {
        let wide = self.prefix || self.from_key;
        let key = bytes(key);
        // A permission cannot start at the empty key, so it starts at the smallest possible one.
        match end {
            _ if self.prefix && self.from_key => Err(CommandError::arguments(
                "--from-key and --prefix flags are mutually exclusive",
            )),
            _ if key.is_empty() && wide => Ok(KeyRange::all()),
            _ if key.is_empty() => Ok(KeyRange::key(&b"\0"[..])),
            Some(_) if wide => {
                let flag = if self.prefix {
                    "--prefix"
                } else {
                    "--from-key"
                };
                let message = format!("unexpected endkey argument with {flag} flag");
                Err(CommandError::arguments(message))
            }
            Some(end) => Ok(KeyRange::between(key, bytes(end))),
            None if self.prefix => Ok(KeyRange::prefix(key)),
            None if self.from_key => Ok(KeyRange::from_key(key)),
            None => Ok(KeyRange::key(key)),
        }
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
