//! `queue`: inspects and repairs a work queue.

use std::ffi::OsString;

use clap::Args;
use keystead_client::QueueStatus;
use serde_json::json;

use crate::arguments::refuse_empty;
use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::output::coordination::{queue_json, queue_text};
use crate::terminal::notice;

/// Shows the state of a work queue, releases a claim, or moves dead letters back
#[derive(Args)]
#[command(after_help = "Example: keystead queue queues/mail")]
pub struct Queue {
    /// The queue
    name: OsString,
    /// End the claim or the delay of this item at once
    #[arg(long, value_name = "ID", conflicts_with_all = ["redrive", "dead_letter"])]
    release: Option<String>,
    /// Move the dead letters to the end of the queue, with all their attempts
    #[arg(long)]
    redrive: bool,
    /// The dead-letter queue [default: queues/#dead/mail for queues/mail]
    #[arg(long, value_name = "NAME")]
    dead_letter: Option<OsString>,
}

impl Queue {
    pub async fn run(self, context: Context) -> Result<()> {
        refuse_empty(&self.name, "the name of a queue")?;
        let mut queue = context.client.queue(bytes(&self.name));
        if let Some(name) = &self.dead_letter {
            queue = queue.with_dead_letter(bytes(name));
        }

        let (text, json) = if let Some(id) = &self.release {
            if !queue.force_release(id).await? {
                let message = format!(
                    "{} has no claimed or delayed item {id}",
                    self.name.display()
                );
                return Err(CommandError::new(Exit::Error, message));
            }
            (format!("released {id}"), json!({"released": id}))
        } else if self.redrive {
            let moved = queue.redrive().await?;
            (
                format!("dead letters moved back: {moved}"),
                json!({"moved": moved}),
            )
        } else {
            let status = queue.status().await?;
            if status == QueueStatus::default() {
                notice("the queue is empty, or no producer uses exactly this name");
            }
            (queue_text(&status), queue_json(&status))
        };
        context.printer.text_or_json(&text, &json)
    }
}
