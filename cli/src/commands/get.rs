//! `get`: reads keys.

use std::ffi::OsString;

use clap::Args;
use keystead_client::{Client, KeyRange, Order, Range, RangeResult, Scan, Sort, SortBy};

use crate::arguments::refuse_surplus;
use crate::command_error::{CommandError, Exit, Result};
use crate::context::{Context, bytes};
use crate::output::Format;
use crate::output::response::Response;
use crate::revision_or_time::RevisionOrTime;

/// Reads a key or a range of keys
#[derive(Args)]
#[command(after_help = "Example: keystead get users/ --prefix --limit 10")]
pub struct Get {
    /// The key, and the end of the range (not included)
    #[arg(value_names = ["KEY", "RANGE_END"], num_args = 0..)]
    args: Vec<OsString>,
    /// Consistency: l (linearizable) or s (serializable, from the endpoint's own data)
    #[arg(long, value_name = "l|s", default_value = "l")]
    consistency: String,
    /// Sort order: ASCEND or DESCEND
    #[arg(long, default_value = "", hide_default_value = true)]
    order: String,
    /// Sort by CREATE, KEY, MODIFY, VALUE or VERSION
    #[arg(
        long,
        value_name = "TARGET",
        default_value = "",
        hide_default_value = true
    )]
    sort_by: String,
    /// Maximum number of keys. 0 means no limit
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub limit: i64,
    /// Read all keys with this prefix
    #[arg(long)]
    pub prefix: bool,
    /// Read all keys from this one on
    #[arg(long)]
    from_key: bool,
    /// Revision or time to read at. 0 means the newest
    #[arg(long, value_name = "REVISION|TIME", default_value = "0")]
    rev: RevisionOrTime,
    /// Print keys without values
    #[arg(long)]
    pub keys_only: bool,
    /// Print only the number of keys. Needs --write-out=fields
    #[arg(long)]
    count_only: bool,
    /// Print only the values. Needs --write-out=simple
    #[arg(long)]
    print_value_only: bool,
    /// Print exactly the value of one key, without adding a newline. Fails if the key does not exist
    #[arg(long, conflicts_with_all = ["prefix", "from_key", "keys_only", "count_only", "stream"])]
    raw: bool,
    /// Read the keys in chunks, for a range of any size. Allows no other sort order and no revision
    /// filters
    #[arg(long)]
    stream: bool,
    /// Only keys created at or after this revision or time
    #[arg(long, value_name = "REVISION|TIME", default_value = "0")]
    min_create_rev: RevisionOrTime,
    /// Only keys created at or before this revision or time
    #[arg(long, value_name = "REVISION|TIME", default_value = "0")]
    max_create_rev: RevisionOrTime,
    /// Only keys last modified at or after this revision or time
    #[arg(long, value_name = "REVISION|TIME", default_value = "0")]
    min_mod_rev: RevisionOrTime,
    /// Only keys last modified at or before this revision or time
    #[arg(long, value_name = "REVISION|TIME", default_value = "0")]
    max_mod_rev: RevisionOrTime,
}

impl Get {
    pub async fn run(mut self, mut context: Context) -> Result<()> {
        self.look_up_times(&context.client).await?;
        let range = self.range()?;
        if self.raw {
            return print_raw(&context, range).await;
        }
        let is_streamed = self.stream && !self.count_only;
        if is_streamed {
            check_streamable(&range)?;
        }
        // A stream takes only its header and count from this response.
        let first = Range {
            count_only: self.count_only || is_streamed,
            ..range.clone()
        };
        let mut result = context.client.range(first).await?;
        if self.count_only && context.printer.format != Format::Fields {
            return Err(CommandError::arguments(
                "--count-only is only for `--write-out=fields`",
            ));
        }
        if self.print_value_only && context.printer.format != Format::Simple {
            return Err(CommandError::arguments(
                "print-value-only is only for `--write-out=simple`",
            ));
        }
        context.printer.value_only = self.print_value_only;
        // A member shortens a page that exceeds its memory budget.
        let is_short = !self.count_only && result.more && (result.kvs.len() as i64) < self.limit;
        if is_short && check_streamable(&range).is_err() {
            let message = format!(
                "only {} keys fit in the member's memory budget; lower --limit, or omit the sort order and the revision filters",
                result.kvs.len()
            );
            return Err(CommandError::new(Exit::Error, message));
        }
        if is_streamed || is_short {
            result.kvs.clear();
            stream(&context, range, &mut result).await?;
        }
        context.print(&Response::Range(&result))
    }

    /// Replaces times by their revisions.
    async fn look_up_times(&mut self, client: &Client) -> Result<()> {
        let serializable = self.consistency == "s";
        for bound in [
            &mut self.rev,
            &mut self.max_create_rev,
            &mut self.max_mod_rev,
        ] {
            *bound = RevisionOrTime::Revision(bound.last(client, serializable).await?);
        }
        for bound in [&mut self.min_create_rev, &mut self.min_mod_rev] {
            *bound = RevisionOrTime::Revision(bound.first(client, serializable).await?);
        }
        Ok(())
    }

    /// Builds the request.
    ///
    /// # Errors
    /// The arguments contradict each other.
    pub fn range(&self) -> Result<Range> {
        let Some(key) = self.args.first() else {
            return Err(CommandError::arguments(
                "get command needs one argument as key and an optional argument as range_end",
            ));
        };
        if self.keys_only && self.count_only {
            return Err(CommandError::arguments(
                "`--keys-only` and `--count-only` cannot be set at the same time, choose one",
            ));
        }
        refuse_surplus(&self.args, 2)?;
        let keys = key_range(key, self.args.get(1), self.prefix, self.from_key)?;
        let (min_create, max_create) = (
            self.min_create_rev.revision()?,
            self.max_create_rev.revision()?,
        );
        let (min_mod, max_mod) = (self.min_mod_rev.revision()?, self.max_mod_rev.revision()?);
        check_bounds("CreateRev", min_create, max_create)?;
        check_bounds("ModRev", min_mod, max_mod)?;
        Ok(Range {
            keys,
            limit: self.limit,
            revision: self.rev.revision()?.max(0),
            sort: self.sort()?,
            serializable: serializable(&self.consistency)?,
            keys_only: self.keys_only,
            count_only: self.count_only,
            min_mod_revision: min_mod.max(0),
            max_mod_revision: max_mod.max(0),
            min_create_revision: min_create.max(0),
            max_create_revision: max_create.max(0),
        })
    }

    fn sort(&self) -> Result<Option<Sort>> {
        let order = match self.order.to_ascii_uppercase().as_str() {
            "" => None,
            "ASCEND" => Some(Order::Ascending),
            "DESCEND" => Some(Order::Descending),
            _ => {
                let message = format!("bad sort order {}", self.order);
                return Err(CommandError::new(Exit::BadFeature, message));
            }
        };
        let by = match self.sort_by.to_ascii_uppercase().as_str() {
            "" | "KEY" => SortBy::Key,
            "CREATE" => SortBy::CreateRevision,
            "MODIFY" => SortBy::ModRevision,
            "VALUE" => SortBy::Value,
            "VERSION" => SortBy::Version,
            _ => {
                let message = format!("bad sort target {}", self.sort_by);
                return Err(CommandError::new(Exit::BadFeature, message));
            }
        };
        // Servers sort by key by default. Any other target without an order is sorted in ascending
        // order.
        Ok(match (by, order) {
            (SortBy::Key, None) => None,
            (by, order) => Some(Sort {
                by,
                order: order.unwrap_or(Order::Ascending),
            }),
        })
    }
}

async fn print_raw(context: &Context, range: Range) -> Result<()> {
    let printer = &context.printer;
    let has_format = context.has_format_option && printer.format != Format::Simple;
    if !range.keys.end.is_empty() || has_format || printer.hex {
        return Err(CommandError::arguments(
            "--raw takes one key, and neither --write-out nor --hex",
        ));
    }
    let missing = format!(
        "the key {:?} does not exist",
        String::from_utf8_lossy(&range.keys.key)
    );
    match context.client.range(range).await?.kvs.first() {
        Some(kv) => printer.raw(&kv.value),
        None => Err(CommandError::new(Exit::Error, missing)),
    }
}

/// Reads the keys that `result` has counted. The simple format prints them as they arrive. The
/// others print one message, so the keys are added to `result`.
async fn stream(context: &Context, range: Range, result: &mut RangeResult) -> Result<()> {
    result.more = (1..result.count).contains(&range.limit);
    let wanted = if result.more {
        range.limit
    } else {
        result.count
    };
    let mut left = usize::try_from(wanted).unwrap_or(usize::MAX);
    let mut scanner = context.client.scan(Scan {
        revision: match range.revision {
            0 => result.header.revision,
            revision => revision,
        },
        keys_only: range.keys_only,
        serializable: range.serializable,
        ..Scan::new(range.keys)
    });
    while left > 0
        && let Some(mut kvs) = scanner.next_batch().await?
    {
        kvs.truncate(left);
        left -= kvs.len();
        result.kvs.append(&mut kvs);
        if context.printer.format == Format::Simple {
            context.print(&Response::Range(result))?;
            result.kvs.clear();
        }
    }
    Ok(())
}

fn check_streamable(range: &Range) -> Result<()> {
    let is_sorted = |sort: &Sort| sort.by != SortBy::Key || sort.order != Order::Ascending;
    let filters = [
        range.min_mod_revision,
        range.max_mod_revision,
        range.min_create_revision,
        range.max_create_revision,
    ];
    if range.sort.as_ref().is_some_and(is_sorted) || filters != [0; 4] {
        return Err(CommandError::arguments(
            "`--stream` supports neither custom sort orders nor revision filters",
        ));
    }
    Ok(())
}

/// Builds the key range of `get`, `del` and similar commands.
///
/// # Errors
/// The arguments contradict each other.
pub fn key_range(
    key: &OsString,
    end: Option<&OsString>,
    prefix: bool,
    from_key: bool,
) -> Result<KeyRange> {
    if prefix && from_key {
        return Err(CommandError::arguments(
            "`--prefix` and `--from-key` cannot be set at the same time, choose one",
        ));
    }
    let key = bytes(key);
    match end {
        Some(_) if prefix || from_key => Err(CommandError::arguments(
            "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
        )),
        Some(end) => Ok(KeyRange::between(key, bytes(end))),
        None if prefix => Ok(KeyRange::prefix(key)),
        None if from_key => Ok(KeyRange::from_key(key)),
        None => Ok(KeyRange::key(key)),
    }
}

/// Returns true for a serializable read, which any member serves from its local data.
///
/// # Errors
/// The value is neither `l` nor `s`.
pub fn serializable(consistency: &str) -> Result<bool> {
    match consistency {
        "s" => Ok(true),
        "l" => Ok(false),
        other => {
            let message = format!("unknown consistency flag {other:?}");
            Err(CommandError::new(Exit::BadFeature, message))
        }
    }
}

fn check_bounds(what: &str, least: i64, most: i64) -> Result<()> {
    if most > 0 && least > most {
        let message = format!("getMin{what}(={least}) > getMax{what}(={most})");
        return Err(CommandError::new(Exit::BadFeature, message));
    }
    Ok(())
}
