//! Reads a `.env` file in python-dotenv's dialect, except that a malformed line is an error.
//! The crate dotenvy does not fit, because it always expands variables from the environment.

use super::keys::Keys;
use super::tree::Lines;
use crate::error::Error;

/// Returns the error of the first name without `=`, which may be the rest of the value before it.
pub(super) fn read(text: &str, keys: &mut Keys) -> Result<Option<Error>, Error> {
    let mut bare_name = None;
    let lines = Lines::of(text);
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let line = lines.at(text.len() - rest.len());
        if !rest.starts_with('#') {
            let (name, value) = assignment(&mut rest).map_err(|it| Error::syntax(line, it))?;
            keys.check_name(line, &name)?;
            if value.is_none() && bare_name.is_none() {
                let cause =
                    "no `=`; a value of several lines needs quotes, and an empty one is NAME=";
                bare_name = Some(Error::syntax(line, cause));
            }
            keys.replace(line, name.into(), value.unwrap_or_default().into())?;
        }
        take_until(&mut rest, |it| it == '\n');
        rest = rest.trim_start();
    }
    Ok(bare_name)
}

/// Reads up to the comment or the end of the line.
fn assignment(rest: &mut &str) -> Result<(String, Option<String>), &'static str> {
    if let Some(after) = rest
        .strip_prefix("export")
        .filter(|it| it.starts_with(is_blank))
    {
        *rest = after.trim_start_matches(is_blank);
    }
    let name = match rest.starts_with('\'') {
        true => quoted(rest, '\'')?,
        false => take_until(rest, |it| it.is_whitespace() || "=#".contains(it)).to_owned(),
    };
    if is_finished(rest) {
        return Ok((name, None));
    }
    *rest = rest
        .trim_start_matches(is_blank)
        .strip_prefix('=')
        .ok_or("expected NAME=VALUE")?;
    let value = match rest.chars().find(|it| !is_blank(*it)) {
        Some(quote @ ('"' | '\'')) => quoted(rest, quote)?,
        _ => without_comment(take_until(rest, |it| it == '\n'))
            .trim()
            .to_owned(),
    };
    match is_finished(rest) {
        true => Ok((name, Some(value))),
        false => Err("text follows the closing quote"),
    }
}

fn quoted(rest: &mut &str, quote: char) -> Result<String, &'static str> {
    let mut letters = rest.trim_start()[1..].chars();
    let mut next = || letters.next().ok_or("the quote is not closed");
    let mut text = String::new();
    loop {
        match next()? {
            letter if letter == quote => break,
            '\\' => match (next()?, quote) {
                (letter @ ('\\' | '\''), _) | (letter @ '"', '"') => text.push(letter),
                ('a', '"') => text.push('\x07'),
                ('b', '"') => text.push('\x08'),
                ('f', '"') => text.push('\x0c'),
                ('n', '"') => text.push('\n'),
                ('r', '"') => text.push('\r'),
                ('t', '"') => text.push('\t'),
                ('v', '"') => text.push('\x0b'),
                (letter, _) => text.extend(['\\', letter]),
            },
            letter => text.push(letter),
        }
    }
    *rest = letters.as_str();
    Ok(text)
}

/// Only a `#` after a blank begins a comment, so `COLOR=#fff` has a value.
fn without_comment(value: &str) -> &str {
    let mut starts = value.match_indices('#').map(|(at, _)| &value[..at]);
    starts.find(|it| it.ends_with(is_blank)).unwrap_or(value)
}

fn is_finished(rest: &str) -> bool {
    matches!(
        rest.chars().find(|it| !is_blank(*it)),
        None | Some('\n' | '#')
    )
}

fn take_until<'a>(rest: &mut &'a str, is_end: fn(char) -> bool) -> &'a str {
    let (taken, after) = rest.split_at(rest.find(is_end).unwrap_or(rest.len()));
    *rest = after;
    taken
}

fn is_blank(letter: char) -> bool {
    letter.is_whitespace() && letter != '\n'
}
