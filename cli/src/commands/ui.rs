//! `ui`: serves the web UI on this machine for the cluster at the endpoints, until it is
//! interrupted.

use std::time::Duration;

use clap::Args;
use keystead_ui::{Options, StartError};

use crate::command_error::{CommandError, Exit, Result};
use crate::context::Context;
use crate::terminal::report;

/// The default time limit of the web UI's calls. Counting a million keys can take etcd longer than
/// a command may.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Serves the web UI locally, using these endpoints and credentials
#[derive(Args)]
#[command(after_help = "Example: keystead ui --endpoints 10.0.0.1:2379 --user root")]
pub struct Ui {
    /// The port on 127.0.0.1 on which to serve the web UI [default: a free port]
    #[arg(long)]
    port: Option<u16>,
    /// Allow the web UI to write and delete keys
    #[arg(long)]
    allow_changes: bool,
}

impl Ui {
    pub async fn run(self, context: Context) -> Result<()> {
        let deadline = context.explicit_timeout.unwrap_or(TIMEOUT);
        let connect = context.client.to_builder();
        let options = Options {
            connect: connect.configure(|it| it.call.set_deadline(deadline)),
            port: self.port.unwrap_or(0),
            allows_changes: self.allow_changes,
        };
        let ui = match keystead_ui::Ui::start(options).await {
            Ok(ui) => ui,
            Err(StartError::Cluster(error)) => return Err(error.into()),
            Err(error) => return Err(CommandError::new(Exit::Error, error.to_string())),
        };
        if let Some(failure) = ui.login_failure() {
            let cause = &failure.message;
            report(&format!(
                "Warning: the login fails: {cause}. The web UI keeps trying; `keystead status` says what to do."
            ));
        }
        context
            .printer
            .text_or_json(ui.link(), &serde_json::json!({ "url": ui.link() }))?;
        report("Open this link in a browser. Keep it to yourself: it acts with your credentials.");
        report(match self.allow_changes {
            true => "The web UI may change the cluster. Ctrl-C stops it.",
            false => "The web UI is read-only, unless you add --allow-changes. Ctrl-C stops it.",
        });
        match ui.serve().await {}
    }
}
