//! `user`: manages users.

use std::io::{self, IsTerminal, stdin};

use clap::{Args, Subcommand};
use keystead_client::text_file::read_secret_from;

use crate::command_error::{CommandError, Result};
use crate::context::{Context, ask_password};
use crate::output::response::Response;

const EMPTY_PASSWORD: &str =
    "empty password; `user add --no-password` adds a user who logs in with a certificate";

/// Manages users
#[derive(Subcommand)]
#[command(
    after_help = "Example: keystead user add alice && keystead user grant-role alice readers"
)]
pub enum User {
    /// Adds a user. Without a password, the command prompts for one
    #[command(after_help = "Example: keystead user add alice")]
    Add {
        /// NAME or NAME:PASSWORD
        #[arg(value_name = "NAME", num_args = 0..)]
        args: Vec<String>,
        #[command(flatten)]
        password: Password,
        /// Password of the new user. Then NAME may contain a colon
        #[arg(
            long,
            value_name = "PASSWORD",
            default_value = "",
            hide_default_value = true
        )]
        new_user_password: String,
        /// Add the user without a password. Only a client certificate with this common name can log
        /// in
        #[arg(long)]
        no_password: bool,
    },
    /// Deletes a user
    #[command(after_help = "Example: keystead user delete alice")]
    Delete {
        /// User name
        #[arg(value_name = "NAME", num_args = 0..)]
        args: Vec<String>,
    },
    /// Shows the roles of a user
    #[command(after_help = "Example: keystead user get alice --detail")]
    Get {
        /// User name
        #[arg(value_name = "NAME", num_args = 0..)]
        args: Vec<String>,
        /// Also show the permissions of the roles
        #[arg(long)]
        detail: bool,
    },
    /// Lists the users
    #[command(after_help = "Example: keystead user list")]
    List {
        #[arg(hide = true, num_args = 0..)]
        args: Vec<String>,
    },
    /// Changes the password of a user
    #[command(after_help = "Example: keystead user passwd alice")]
    Passwd {
        /// User name
        #[arg(value_name = "NAME", num_args = 0..)]
        args: Vec<String>,
        #[command(flatten)]
        password: Password,
    },
    /// Gives a user a role
    #[command(after_help = "Example: keystead user grant-role alice readers")]
    GrantRole {
        /// The user and the role
        #[arg(value_names = ["NAME", "ROLE"], num_args = 0..)]
        args: Vec<String>,
    },
    /// Revokes a role from a user
    #[command(after_help = "Example: keystead user revoke-role alice readers")]
    RevokeRole {
        /// The user and the role
        #[arg(value_names = ["NAME", "ROLE"], num_args = 0..)]
        args: Vec<String>,
    },
}

/// How to read a password.
#[derive(Args)]
pub struct Password {
    /// Prompt for the password. Set to false to read it from the standard input, like a password file
    #[arg(long, default_value = "true")]
    interactive: bool,
}

impl User {
    pub async fn run(self, context: Context) -> Result<()> {
        let client = &context.client;
        let (header, message) = match self {
            User::Get { args, detail } => return get(&context, &args, detail).await,
            User::List { args } => {
                let [] = &args[..] else {
                    return Err(CommandError::arguments(
                        "user list command requires no arguments",
                    ));
                };
                return context.print(&Response::Users(&client.users().await?));
            }
            User::Add {
                args,
                password,
                new_user_password,
                no_password,
            } => {
                let usage = "user add command requires user name as its argument";
                let name = only(&args, usage)?;
                let (name, password) = match name.split_once(':') {
                    _ if no_password && !new_user_password.is_empty() => {
                        return Err(CommandError::arguments(
                            "--no-password cannot be combined with --new-user-password",
                        ));
                    }
                    _ if no_password => (name, None),
                    _ if !new_user_password.is_empty() => (name, Some(new_user_password)),
                    Some(("", _)) => {
                        return Err(CommandError::arguments("empty user name is not allowed"));
                    }
                    Some((_, "")) => return Err(CommandError::arguments(EMPTY_PASSWORD)),
                    Some((name, password)) => (name, Some(password.to_owned())),
                    None => (name, Some(password.read(name)?)),
                };
                let header = match password {
                    Some(password) => client.add_user(name, password).await?,
                    None => client.add_user_without_password(name).await?,
                };
                (header, format!("User {name} created"))
            }
            User::Delete { args } => {
                let usage = "user delete command requires user name as its argument";
                let name = only(&args, usage)?;
                let header = client.delete_user(name).await?;
                (header, format!("User {name} deleted"))
            }
            User::Passwd { args, password } => {
                let usage = "user passwd command requires user name as its argument";
                let name = only(&args, usage)?;
                let password = password.read(name)?;
                let header = client.change_password(name, password).await?;
                (header, "Password updated".to_owned())
            }
            User::GrantRole { args } => {
                let [name, role] = &args[..] else {
                    return Err(CommandError::arguments(
                        "user grant command requires user name and role name as its argument",
                    ));
                };
                let header = client.grant_role(name, role).await?;
                (header, format!("Role {role} is granted to user {name}"))
            }
            User::RevokeRole { args } => {
                let [name, role] = &args[..] else {
                    return Err(CommandError::arguments(
                        "user revoke-role requires user name and role name as its argument",
                    ));
                };
                let header = client.revoke_role(name, role).await?;
                (header, format!("Role {role} is revoked from user {name}"))
            }
        };
        context.print(&Response::Done {
            message: &message,
            header: &header,
        })
    }
}

async fn get(context: &Context, args: &[String], detail: bool) -> Result<()> {
    let name = only(args, "user get command requires user name as its argument")?;
    let user = context.client.user(name).await?;
    if !detail {
        return context.print(&Response::User { name, user: &user });
    }
    context.printer.etcdctl_line(&format!("User: {name}"))?;
    for name in &user.roles {
        context.printer.etcdctl_line("")?;
        let role = &context.client.role(name).await?;
        context.print(&Response::Role { name, role })?;
    }
    Ok(())
}

fn only<'a>(args: &'a [String], usage: &str) -> Result<&'a str> {
    match args {
        [name] => Ok(name),
        _ => Err(CommandError::arguments(usage)),
    }
}

impl Password {
    fn read(&self, name: &str) -> Result<String> {
        if !self.interactive {
            return match password_from_stdin() {
                Ok(password) if password.contains('\n') => Err(CommandError::arguments(
                    "stdin has more than one line; pass only the password",
                )),
                Ok(password) => Ok(password),
                Err(error) => Err(CommandError::arguments(format!(
                    "cannot read the password from stdin: {error}; redirect a file that contains it"
                ))),
            };
        }
        let ask = |prompt: String| {
            ask_password(&prompt).map_err(|failure| CommandError::arguments(failure.message()))
        };
        let password = ask(format!("Password of {name}: "))?;
        if password.is_empty() {
            return Err(CommandError::arguments(EMPTY_PASSWORD));
        }
        if ask(format!("Type password of {name} again for confirmation: "))? != password {
            return Err(CommandError::arguments("given passwords are different"));
        }
        Ok(password)
    }
}

/// Reads stdin as `--password-file` and a profile read their files. A terminal has no end, so its
/// first line counts.
fn password_from_stdin() -> io::Result<String> {
    if !stdin().is_terminal() {
        return read_secret_from(stdin());
    }
    let mut line = String::new();
    stdin().read_line(&mut line)?;
    read_secret_from(line.as_bytes())
}
