//! `put`: writes a key.

use std::ffi::OsString;
use std::io::{Read, stdin};

use clap::Args;
use keystead_client::bytes::Bytes;
use keystead_client::{self as client};

use crate::arguments::refuse_surplus;
use crate::command_error::{CommandError, Result};
use crate::context::{Context, bytes, lease_id};
use crate::output::response::Response;

const USAGE: &str = "put command needs 1 argument and input from stdin or 2 arguments";

/// Writes a key. Without VALUE, the value is read from the standard input
#[derive(Args)]
#[command(
    after_help = "Put `--` before a value that begins with a dash: keystead put greeting -- -hello\n\
                        Example: keystead put greeting hello --prev-kv"
)]
pub struct Put {
    /// The key and its new value
    #[arg(value_names = ["KEY", "VALUE"], num_args = 0..)]
    args: Vec<OsString>,
    /// Lease to attach the key to, in hexadecimal
    #[arg(long, value_name = "LEASE", default_value = "0")]
    lease: String,
    /// Print the previous value of the key
    #[arg(long)]
    prev_kv: bool,
    /// Keep the current value
    #[arg(long)]
    ignore_value: bool,
    /// Keep the current lease
    #[arg(long)]
    ignore_lease: bool,
}

impl Put {
    pub async fn run(self, context: Context) -> Result<()> {
        let put = self.put(read_value)?;
        let result = context.client.put_with(put).await?;
        context.print(&Response::Put(&result))
    }

    /// Builds the request. `missing` provides the value if the arguments have none.
    ///
    /// # Errors
    /// The arguments contradict each other, or there is no value.
    pub fn put(&self, missing: impl FnOnce() -> Result<Bytes>) -> Result<client::Put> {
        let Some(key) = self.args.first() else {
            return Err(CommandError::arguments(USAGE));
        };
        if self.ignore_value && self.args.len() > 1 {
            return Err(CommandError::arguments(
                "put command needs only 1 argument when 'ignore-value' is set",
            ));
        }
        refuse_surplus(&self.args, 2)?;
        let value = match self.args.get(1) {
            _ if self.ignore_value => Bytes::new(),
            Some(value) => bytes(value),
            None => missing()?,
        };
        let lease = lease_id(&self.lease).map_err(|why| {
            CommandError::arguments(format!("bad lease ID ({why}), expecting ID in Hex"))
        })?;
        Ok(client::Put {
            key: bytes(key),
            value,
            lease,
            prev_kv: self.prev_kv,
            ignore_value: self.ignore_value,
            ignore_lease: self.ignore_lease,
        })
    }
}

/// Reads the value from the standard input, which must not be empty.
fn read_value() -> Result<Bytes> {
    let mut value = Vec::new();
    match stdin().lock().read_to_end(&mut value) {
        Ok(1..) => Ok(value.into()),
        Ok(0) => no_value(),
        Err(error) => Err(CommandError::arguments(format!(
            "cannot read the value from stdin: {error}; redirect a readable file, or pass the value as an argument"
        ))),
    }
}

/// The error for commands that cannot read a value from the standard input.
pub fn no_value() -> Result<Bytes> {
    Err(CommandError::arguments(USAGE))
}
