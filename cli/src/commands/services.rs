//! `services`: lists the services in the registry, with the numbers of their healthy and failing
//! endpoints.

use std::ffi::OsString;

use clap::Args;

use crate::command_error::{CommandError, Result};
use crate::context::{Context, bytes};
use crate::output::response::Response;

/// Lists the services, and counts their endpoints that are healthy, failing or in maintenance
#[derive(Args)]
#[command(after_help = "\
Without a prefix, the command reads every key of the store.

Example: keystead services services/")]
pub struct Services {
    /// List only services whose names have this prefix
    prefix: Option<OsString>,
}

impl Services {
    pub async fn run(self, context: Context) -> Result<()> {
        let prefix = self.prefix.as_deref().map(bytes).unwrap_or_default();
        let services = context.client.services(prefix.clone()).await;
        let services = services.map_err(|it| CommandError::of_listing(it, &prefix))?;
        context.print(&Response::Services(&services))
    }
}
