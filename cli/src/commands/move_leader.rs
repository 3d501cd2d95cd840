//! `move-leader`: transfers the leadership to another member.

use clap::Args;

use crate::command_error::{CommandError, Result};
use crate::context::Context;
use crate::member_name::member_id;
use crate::output::response::Response;

/// Transfers the leadership to another member. The endpoints must include the leader
#[derive(Args)]
#[command(
    after_help = "Example: keystead move-leader m2 --endpoints http://10.0.0.1:2379,http://10.0.0.2:2379"
)]
pub struct MoveLeader {
    /// Name or id of the new leader
    #[arg(value_name = "MEMBER", num_args = 0..)]
    args: Vec<String>,
}

impl MoveLeader {
    pub async fn run(self, context: Context) -> Result<()> {
        let [target] = &self.args[..] else {
            return Err(CommandError::arguments(
                "move-leader command needs 1 argument",
            ));
        };
        let to = member_id(&context.client, target).await?;
        for endpoint in &context.endpoints {
            let client = context.at(endpoint)?;
            let status = client.status().await?;
            let from = status.leader;
            if status.header.member_id == from {
                let header = client.move_leader(to).await?;
                return context.print(&Response::LeaderMoved {
                    from,
                    to,
                    header: &header,
                });
            }
        }
        let tried = context.endpoints.join(" ");
        let message = format!("no leader endpoint given at [{tried}]");
        Err(CommandError::arguments(message))
    }
}
