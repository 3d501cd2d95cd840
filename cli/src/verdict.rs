//! Turns a command's checklist into its exit code, and reports on stderr what is not confirmed.

use std::collections::BTreeMap;
use std::fmt::Display;

use keystead_checklist::{Checklist, Confirmed};

use crate::command_error::{CommandError, Exit, Result};
use crate::terminal::report;

/// Hundreds of objects of a backup expire together.
const MAX_NAMED_ITEMS: usize = 5;

/// Reports the excused items. `headline` says what it means that the others are not confirmed.
///
/// # Errors
/// An item has failed or is unknown. The error lists each with its cause.
pub fn conclude<Item: Ord + Display>(
    checklist: &Checklist<Item>,
    headline: &str,
) -> Result<Confirmed> {
    report_excused(checklist);
    checklist.verdict().map_err(|gaps| {
        let lines = gaps
            .iter()
            .map(|it| format!("\n  {}: {}", it.item, it.cause));
        CommandError::new(Exit::Error, headline.to_owned() + &String::from_iter(lines))
    })
}

/// Prints one line for each cause.
fn report_excused<Item: Ord + Display>(checklist: &Checklist<Item>) {
    let mut by_cause = BTreeMap::<_, Vec<_>>::new();
    for (item, cause) in checklist.excused() {
        by_cause.entry(cause).or_default().push(item.to_string());
    }
    for (cause, mut items) in by_cause {
        if items.len() > MAX_NAMED_ITEMS {
            let more = items.split_off(MAX_NAMED_ITEMS).len();
            items.push(format!("and {more} more"));
        }
        report_unchecked(&format!("{}: {cause}", items.join(", ")));
    }
}

/// Reports something that does not prevent success, although it is unknown.
pub fn report_unchecked(what: &str) {
    report(&format!("Not checked: {what}"));
}
