//! The options that `import` and `undo` share, and how both apply their plan.

use clap::Args;
use keystead_history::{Plan, Report};

use crate::command_error::Result;
use crate::context::Context;
use crate::output::Format;
use crate::output::response::Response;

/// The options that `import` and `undo` share.
#[derive(Args)]
pub struct PlanOptions {
    /// Only print what would be done
    #[arg(long)]
    dry_run: bool,
    /// Use several revisions for more than one request can hold, even if existing keys change.
    /// Readers may then see a partial result
    #[arg(long)]
    split: bool,
    /// Allow an empty prefix, and changes of keys under similar prefixes: `app` also matches
    /// `app2/db`
    #[arg(long)]
    pub raw_prefix: bool,
}

impl PlanOptions {
    /// Applies or previews a plan, and prints its report. A format that cannot show it is refused
    /// before any write.
    pub async fn apply(&self, context: &Context, plan: Plan) -> Result<Report> {
        if !matches!(context.printer.format, Format::Simple | Format::Json) {
            return Err(context.printer.unsupported());
        }
        let report = match self.dry_run {
            true => plan.preview(),
            false => plan.apply(&context.client, self.split).await?,
        };
        context.print(&Response::Written {
            report: &report,
            dry_run: self.dry_run,
        })?;
        Ok(report)
    }
}
