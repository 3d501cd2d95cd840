//! `alarm`: lists and disarms alarms. While an alarm is active, the cluster refuses writes.

use std::ffi::OsString;

use clap::Subcommand;

use crate::command_error::{CommandError, Result};
use crate::context::Context;
use crate::output::response::Response;

/// Lists and disarms alarms. While an alarm is active, the cluster refuses writes
#[derive(Subcommand)]
#[command(after_help = "Example: keystead alarm list")]
pub enum Alarm {
    /// Disarms all alarms
    #[command(after_help = "Example: keystead alarm disarm")]
    Disarm {
        #[arg(hide = true, num_args = 0..)]
        args: Vec<OsString>,
    },
    /// Lists the active alarms
    #[command(after_help = "Example: keystead alarm list")]
    List {
        #[arg(hide = true, num_args = 0..)]
        args: Vec<OsString>,
    },
}

impl Alarm {
    pub async fn run(self, context: Context) -> Result<()> {
        let (name, Alarm::Disarm { args } | Alarm::List { args }) = (self.name(), &self);
        if !args.is_empty() {
            let message = format!("alarm {name} command accepts no arguments");
            return Err(CommandError::arguments(message));
        }
        let raised = context.client.alarms().await?;
        let Alarm::Disarm { .. } = self else {
            return context.print(&Response::Alarms {
                header: Some(&raised.header),
                alarms: &raised.alarms,
            });
        };
        let mut disarmed = Vec::new();
        for alarm in raised.alarms {
            disarmed.extend(context.client.disarm(alarm).await?.alarms);
        }
        context.print(&Response::Alarms {
            header: None,
            alarms: &disarmed,
        })
    }

    fn name(&self) -> &'static str {
        match self {
            Alarm::Disarm { .. } => "disarm",
            Alarm::List { .. } => "list",
        }
    }
}
