//! The rules for host names.

use std::fmt;

/// DNS's limit for a name without its final dot.
pub const MAX_NAME_BYTES: usize = 253;
pub(super) const MAX_LABEL_BYTES: usize = 63;

/// Why DNS cannot spell a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BadName {
    /// The name or one of its labels is empty.
    Empty,
    /// A label has a character that host names cannot have.
    Character(char),
    /// A label begins with `-` or `_`.
    Beginning(char),
    /// A label is too long.
    LongLabel,
    /// The name has more than this number of characters.
    LongName(usize),
    /// The name stands for an IP address.
    Reserved,
}

impl fmt::Display for BadName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BadName::Empty => formatter.write_str("the name or a part of it is empty"),
            BadName::Character(it) => {
                write!(formatter, "{it:?} is not an ASCII letter, a digit, - or _")
            }
            BadName::Beginning(it) => write!(
                formatter,
                "a part of the name begins with {it:?}, not with a letter or a digit"
            ),
            BadName::LongLabel => write!(
                formatter,
                "a part of the name is longer than {MAX_LABEL_BYTES} characters"
            ),
            BadName::LongName(limit) => {
                write!(formatter, "the name is longer than {limit} characters")
            }
            BadName::Reserved => formatter.write_str("the name is reserved for an IP address"),
        }
    }
}

impl std::error::Error for BadName {}

/// Checks a name without its final dot.
///
/// # Errors
/// A label is bad, or the name is longer than `limit_bytes`.
pub fn check_name(name: &str, limit_bytes: usize) -> Result<(), BadName> {
    name.split('.').try_for_each(check_label)?;
    if name.len() > limit_bytes {
        return Err(BadName::LongName(limit_bytes));
    }
    Ok(())
}

/// Checks one part of a name.
///
/// # Errors
/// It is empty or too long, or has a character that host names cannot have there.
pub fn check_label(label: &str) -> Result<(), BadName> {
    let is_foreign = |it: &char| !it.is_ascii_alphanumeric() && !matches!(it, '-' | '_');
    if let Some(character) = label.chars().find(is_foreign) {
        return Err(BadName::Character(character));
    }
    match label.chars().next() {
        None => Err(BadName::Empty),
        Some(first @ ('-' | '_')) => Err(BadName::Beginning(first)),
        Some(_) if label.len() > MAX_LABEL_BYTES => Err(BadName::LongLabel),
        Some(_) => Ok(()),
    }
}
