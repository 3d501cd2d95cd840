//! `member`: lists, adds, removes, updates and promotes members.

use std::time::Duration;

use clap::Subcommand;
use futures::future::join_all;
use keystead_client::Member;
use keystead_config::Defaults;

use crate::arguments::refuse_empty;
use crate::command_error::{CommandError, Exit, Result};
use crate::commands::get::serializable;
use crate::context::Context;
use crate::member_name::member_id;
use crate::output::response::Response;

/// How long a member may take to show that it runs.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Lists and changes the members of the cluster
#[derive(Subcommand)]
#[command(after_help = "Example: keystead member list -w table")]
pub enum MemberCommand {
    /// Adds a member to the cluster. Start the new member afterwards
    #[command(
        after_help = "Example: keystead member add m4 --learner --peer-urls http://10.0.0.4:2380"
    )]
    Add {
        /// Name of the new member
        #[arg(value_name = "NAME", num_args = 0..)]
        args: Vec<String>,
        /// Peer URLs of the new member, separated by commas
        #[arg(
            long,
            value_name = "URL",
            default_value = "",
            hide_default_value = true
        )]
        peer_urls: String,
        /// Add it as a learner, without a vote until it is promoted
        #[arg(long)]
        learner: bool,
    },
    /// Removes a member
    #[command(after_help = "Example: keystead member remove m3")]
    Remove {
        /// Name or id of the member
        #[arg(value_name = "MEMBER", num_args = 0..)]
        args: Vec<String>,
    },
    /// Changes the peer URLs of a member
    #[command(after_help = "Example: keystead member update m3 --peer-urls http://10.0.0.5:2380")]
    Update {
        /// Name or id of the member
        #[arg(value_name = "MEMBER", num_args = 0..)]
        args: Vec<String>,
        /// New peer URLs of the member, separated by commas
        #[arg(
            long,
            value_name = "URL",
            default_value = "",
            hide_default_value = true
        )]
        peer_urls: String,
    },
    /// Lists the members
    #[command(after_help = "Example: keystead member list -w table")]
    List {
        /// Consistency: l (linearizable) or s (serializable, from the endpoint's own data)
        #[arg(long, value_name = "l|s", default_value = "l")]
        consistency: String,
    },
    /// Promotes a learner to a voting member
    #[command(after_help = "Example: keystead member promote m3")]
    Promote {
        /// Name or id of the member
        #[arg(value_name = "MEMBER", num_args = 0..)]
        args: Vec<String>,
    },
}

impl MemberCommand {
    pub async fn run(self, context: Context) -> Result<()> {
        let client = &context.client;
        let (id, done, members) = match self {
            MemberCommand::Add {
                args,
                peer_urls,
                learner,
            } => return add(&context, &args, &peer_urls, learner).await,
            MemberCommand::List { consistency } => {
                let members = match serializable(&consistency)? {
                    true => client.members_of_one().await?,
                    false => client.members().await?,
                };
                return context.print(&Response::Members(&members));
            }
            MemberCommand::Remove { args } => {
                let id = only(&context, &args).await?;
                (id, "removed from", client.remove_member(id).await?)
            }
            MemberCommand::Update { args, peer_urls } => {
                let id = only(&context, &args).await?;
                let peer_urls = urls(&peer_urls)?;
                (id, "updated in", client.update_member(id, peer_urls).await?)
            }
            MemberCommand::Promote { args } => {
                let id = only(&context, &args).await?;
                (id, "promoted in", client.promote_member(id).await?)
            }
        };
        context.print(&Response::MemberChanged {
            id,
            done,
            members: &members,
        })
    }
}

async fn add(context: &Context, args: &[String], peer_urls: &str, learner: bool) -> Result<()> {
    let name = match args {
        [name] => name,
        [] => return Err(CommandError::arguments("member name not provided")),
        args => {
            let urls = args
                .iter()
                .filter(|arg| arg.to_lowercase().starts_with("http"));
            let hints: String = urls
                .map(|url| format!(", did you mean --peer-urls={url}"))
                .collect();
            return Err(CommandError::arguments(format!(
                "too many arguments{hints}"
            )));
        }
    };
    refuse_empty(name, "the name of a member")?;
    let urls = urls(peer_urls)?;
    if !learner && context.defaults == Defaults::Keystead {
        require_quorum_without(context, name).await?;
    }
    let added = context.client.add_member(urls, learner).await?;
    context.print(&Response::MemberAdded {
        added: &added,
        name,
        peer_urls,
    })
}

/// A new voter counts for the quorum before it runs, and without a quorum it cannot be removed again.
/// A server does not check that for a single member, or with `--strict-reconfig-check=false`.
async fn require_quorum_without(context: &Context, name: &str) -> Result<()> {
    let mut voters = context.client.members().await?.members;
    voters.retain(|member| !member.is_learner);
    let responses = join_all(voters.iter().map(|it| responds(context, it))).await;
    let running = responses.into_iter().filter(|responds| *responds).count();

    let total = voters.len() + 1;
    let quorum = total / 2 + 1;
    if running >= quorum {
        return Ok(());
    }
    let message = format!(
        "adding a voting member would stop the cluster until it runs: the quorum would be {quorum} of {total}, and only \
         {running} responded. Add it with --learner, start it, and then run `keystead member promote {name}`"
    );
    Err(CommandError::new(Exit::Error, message))
}

async fn responds(context: &Context, member: &Member) -> bool {
    let asked = member.client_urls.iter().map(async |url| {
        let status = context
            .at(url)?
            .with_deadline(PROBE_TIMEOUT)
            .status()
            .await?;
        Ok::<_, CommandError>(status.header.member_id)
    });
    let ids = join_all(asked).await;
    ids.iter().flatten().any(|id| *id == member.id)
}

async fn only(context: &Context, args: &[String]) -> Result<u64> {
    let [member] = args else {
        return Err(CommandError::arguments("member ID is not provided"));
    };
    member_id(&context.client, member).await
}

fn urls(list: &str) -> Result<Vec<String>> {
    if list.is_empty() {
        return Err(CommandError::arguments("member peer urls not provided"));
    }
    Ok(list.split(',').map(str::to_owned).collect())
}
