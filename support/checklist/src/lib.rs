//! The list of what must be true before a command reports success.
//!
//! A command first lists its items, such as members or objects, and then records the outcome of
//! each. An item without an outcome is unknown, so an error that is dropped, or a member that is
//! skipped, cannot count as a pass. Only [`Checklist::verdict`] creates a [`Confirmed`].

use std::collections::BTreeMap;
use std::fmt::Display;

/// The cause of an item that has no outcome.
const UNCHECKED: &str = "it was not checked";

/// What was found out about one item. The variants go from the best to the worst, and their texts
/// are causes, such as `it is down`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[must_use = "record it in a checklist"]
pub enum Outcome {
    /// It was seen to be true.
    Confirmed,
    /// It is unknown for a cause that is normal and harmless. That allows success, but the user must
    /// be told.
    Excused(String),
    /// It could not be checked.
    Unknown(String),
    /// It was seen to be false.
    Failed(String),
}

/// Items that must all be true, each with its outcome.
#[derive(Clone, Debug)]
#[must_use = "only its verdict allows success"]
pub struct Checklist<Item>(BTreeMap<Item, Option<Outcome>>);

/// The proof that a checklist allows success. Code that reports success takes it as an argument.
#[derive(Debug)]
#[non_exhaustive]
pub struct Confirmed;

/// An item that is not confirmed.
#[derive(Debug, PartialEq, Eq)]
pub struct Gap<'a, Item> {
    /// The item.
    pub item: &'a Item,
    /// Why it is not confirmed.
    pub cause: &'a str,
    /// Whether it was seen to be false, and is not merely unknown.
    pub is_failure: bool,
}

impl Outcome {
    /// The outcome of a request whose response is the evidence. Any error leaves the item unknown.
    pub fn of<T>(response: &Result<T, impl Display>) -> Outcome {
        match response {
            Ok(_) => Outcome::Confirmed,
            Err(error) => Outcome::Unknown(error.to_string()),
        }
    }
}

impl<Item: Ord> Checklist<Item> {
    /// A checklist in which all items are unknown.
    pub fn of(items: impl IntoIterator<Item = Item>) -> Self {
        Checklist(items.into_iter().map(|item| (item, None)).collect())
    }

    /// Records an outcome, and adds the item if it is new. Of several outcomes, the worst one stays.
    pub fn record(&mut self, item: Item, outcome: Outcome) {
        let recorded = self.0.entry(item).or_default();
        *recorded = recorded.take().max(Some(outcome));
    }

    /// Allows success if each item is confirmed or excused, and at least one is confirmed.
    ///
    /// # Errors
    /// The items that have failed or are unknown, in their order. There are none if nothing was
    /// confirmed and nothing is open.
    pub fn verdict(&self) -> Result<Confirmed, Vec<Gap<'_, Item>>> {
        let open = Vec::from_iter(self.0.iter().filter_map(|(item, outcome)| {
            let (cause, is_failure) = match outcome {
                Some(Outcome::Confirmed | Outcome::Excused(_)) => return None,
                Some(Outcome::Failed(cause)) => (cause.as_str(), true),
                Some(Outcome::Unknown(cause)) => (cause.as_str(), false),
                None => (UNCHECKED, false),
            };
            Some(Gap {
                item,
                cause,
                is_failure,
            })
        }));
        let has_evidence = self.0.values().any(|it| *it == Some(Outcome::Confirmed));
        match open.is_empty() && has_evidence {
            true => Ok(Confirmed),
            false => Err(open),
        }
    }

    /// The excused items with their causes, which a command prints whatever its verdict is.
    pub fn excused(&self) -> impl Iterator<Item = (&Item, &str)> {
        self.0.iter().filter_map(|(item, outcome)| match outcome {
            Some(Outcome::Excused(cause)) => Some((item, cause.as_str())),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Outcome::{Excused, Failed, Unknown};
    use super::*;

    /// The causes that prevent success, after these outcomes were recorded for the items 1 and 2.
    fn obstacles(outcomes: &[(u8, Outcome)]) -> Option<Vec<String>> {
        let mut checklist = Checklist::of([1, 2]);
        for (item, outcome) in outcomes {
            checklist.record(*item, outcome.clone());
        }
        let open = checklist.verdict().err()?;
        Some(open.iter().map(|it| it.cause.to_owned()).collect())
    }

    #[test]
    fn success_needs_an_outcome_for_each_item_and_some_evidence() {
        let seen = |item| (item, Outcome::Confirmed);
        let excused = |item| (item, Excused("no route".to_owned()));
        let unknown = |item| (item, Unknown("timeout".to_owned()));
        let failed = |item| (item, Failed("damaged".to_owned()));
        for (outcomes, expected) in [
            (vec![seen(1), seen(2)], None),
            (vec![seen(1), excused(2)], None),
            (vec![seen(1)], Some(vec![UNCHECKED])),
            (vec![excused(1), excused(2)], Some(vec![])),
            (
                vec![failed(1), unknown(2)],
                Some(vec!["damaged", "timeout"]),
            ),
            (vec![seen(1), unknown(2), seen(2)], Some(vec!["timeout"])),
            (vec![seen(1), seen(2), failed(3)], Some(vec!["damaged"])),
        ] {
            let expected = expected.map(|it| Vec::from_iter(it.into_iter().map(str::to_owned)));
            assert_eq!(obstacles(&outcomes), expected, "{outcomes:?}");
        }
    }
}
