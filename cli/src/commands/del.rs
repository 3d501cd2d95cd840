//! `del`: deletes keys.

use std::ffi::OsString;
use std::time::Duration;

use clap::Args;
use keystead_client::Delete;
use keystead_config::Defaults;

use crate::arguments::{RangeConfirmation, RangeFlags};
use crate::command_error::{CommandError, Result};
use crate::commands::get::key_range;
use crate::context::Context;
use crate::go_format::quote;
use crate::output::response::Response;

/// How long etcdctl lets the user cancel the deletion of a range, in case the second argument was
/// not meant as its end.
const CANCEL_DELAY: Duration = Duration::from_secs(2);

/// Deletes a key or a range of keys
#[derive(Args)]
#[command(after_help = "Example: keystead del sessions/ --prefix")]
pub struct Del {
    /// The key, and with --range the end of the range (not included)
    #[arg(value_names = ["KEY", "RANGE_END"], num_args = 0..)]
    args: Vec<OsString>,
    #[command(flatten)]
    wide: RangeFlags,
    #[command(flatten)]
    confirmation: RangeConfirmation,
    /// Print the deleted keys and values
    #[arg(long)]
    prev_kv: bool,
}

impl Del {
    pub async fn run(self, context: Context) -> Result<()> {
        let delete = self.delete(context.defaults).await?;
        let result = context.client.delete_with(delete).await?;
        context.print(&Response::Delete(&result))
    }

    /// Builds the request.
    ///
    /// # Errors
    /// The arguments contradict each other, or may reach keys that the user did not mean.
    pub async fn delete(&self, defaults: Defaults) -> Result<Delete> {
        let (key, end) = match &self.args[..] {
            [key] => (key, None),
            [key, end] => (key, Some(end)),
            _ => {
                return Err(CommandError::arguments(
                    "del command needs one argument as key and an optional argument as range_end",
                ));
            }
        };
        let keys = key_range(key, end, self.wide.prefix, self.wide.from_key)?;
        if defaults == Defaults::Keystead {
            self.confirmation.check(key, end, &self.wide)?;
        } else if end.is_some() && !self.confirmation.range {
            anstream::eprintln!(
                "Warning: Keys between {} and {} will be deleted. Please interrupt the command within next 2 seconds to cancel. \
                 You can provide `--range` flag to avoid the delay.",
                quote(&keys.key),
                quote(&keys.end)
            );
            tokio::time::sleep(CANCEL_DELAY).await;
        }
        Ok(Delete {
            keys,
            prev_kv: self.prev_kv,
        })
    }
}
