//! `top disconnect`: closes the connections of a client on all members.

use std::net::{IpAddr, SocketAddr};

use clap::{ArgGroup, Args};
use keystead_proto::top::DisconnectRequest;
use keystead_top::Member;

use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::terminal::report;

/// Closes the connections of a client at all members
#[derive(Args)]
#[command(
    group = ArgGroup::new("client").args(["address", "of_user"]).required(true).multiple(true),
    after_help = "\
Most clients reconnect immediately. To block a client, delete its user: `keystead user delete NAME`.

Example: keystead top disconnect 10.0.0.7 --of-user billing"
)]
pub(super) struct Disconnect {
    /// The client's IP address, with or without a port, as `keystead top` shows it
    #[arg(value_parser = parse_address)]
    address: Option<(String, u16)>,
    /// Only the connections of this user
    #[arg(long, value_name = "NAME")]
    of_user: Option<String>,
    /// Only the connections of this application
    #[arg(long, value_name = "NAME")]
    of_program: Option<String>,
}

impl Disconnect {
    pub(super) async fn run(self, context: &Context, members: &[Member]) -> Result<()> {
        let (host, port) = self.address.unwrap_or_default();
        let request = DisconnectRequest {
            host,
            port: port.into(),
            user: self.of_user.unwrap_or_default(),
            program: self.of_program.unwrap_or_default(),
            row: None,
        };
        let (connections, missing) = keystead_top::disconnect(members, &request).await?;
        context.printer.print_disconnected(connections)?;
        missing.iter().for_each(|sentence| report(sentence));
        match (connections, missing.is_empty()) {
            (_, false) => Err(CommandError::already_reported()),
            (0, true) => {
                let message = "no connection matches; `keystead top --connections` lists them";
                Err(CommandError::new(Exit::Error, message))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the host, and the port or 0.
fn parse_address(text: &str) -> Result<(String, u16), &'static str> {
    if text == "@" {
        return Ok((text.to_owned(), 0));
    }
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Ok((address.ip().to_string(), address.port()));
    }
    match text.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(host) => Ok((host.to_string(), 0)),
        Err(_) => {
            Err("give an IP address such as 10.0.0.7 or 10.0.0.7:51234, or a user with --of-user")
        }
    }
}
