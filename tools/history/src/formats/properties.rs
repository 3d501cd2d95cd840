//! Reads a `.properties` file as `java.util.Properties` does. The crate java-properties would add a
//! regular expression engine and the tables of all encodings to the binary.

use super::keys::Keys;
use crate::error::Error;

const BLANKS: [char; 3] = [' ', '\t', '\x0c'];
const SEPARATORS: [char; 2] = ['=', ':'];

/// Returns the line at which a second document begins, if there is one.
pub(super) fn read(text: &str, keys: &mut Keys) -> Result<Option<usize>, Error> {
    let mut second_document = None;
    let mut lines = (1..).zip(text.lines());
    let (mut has_entries, mut document_start, mut previous) = (false, None, "");
    while let Some((number, line)) = lines.next() {
        // Spring Boot separates the properties of its profiles by such a comment.
        if matches!(line.trim_end(), "#---" | "!---")
            && has_entries
            && !previous.starts_with(&line[..1])
        {
            document_start.get_or_insert(number);
        }
        previous = line;
        let line = line.trim_start_matches(BLANKS);
        if matches!(line, "" | "\\") || line.starts_with(['#', '!']) {
            continue;
        }
        second_document = document_start;

        let entry = joined(line, lines.by_ref().map(|it| it.1));
        let invalid = || {
            Error::syntax(
                number,
                r"a `\u` escape is invalid; write a backslash as `\\`",
            )
        };
        let (name, value) = split(&entry);
        let (name, value) = unescape(name).zip(unescape(value)).ok_or_else(invalid)?;
        keys.check_name(number, &name)?;
        keys.lists.add_implied(&name, &value);
        keys.replace(number, name.into(), value.into())?;
        has_entries = true;
    }
    Ok(second_document)
}

/// A line that ends with an odd number of backslashes continues on the next.
fn joined<'a>(mut line: &'a str, mut following: impl Iterator<Item = &'a str>) -> String {
    let mut entry = String::new();
    while (line.len() - line.trim_end_matches('\\').len()) % 2 == 1 {
        entry.push_str(&line[..line.len() - 1]);
        line = following
            .next()
            .unwrap_or_default()
            .trim_start_matches(BLANKS);
    }
    entry + line
}

fn split(entry: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = entry.find(|letter| {
        let is_end = !is_escaped && (BLANKS.contains(&letter) || SEPARATORS.contains(&letter));
        is_escaped = !is_escaped && letter == '\\';
        is_end
    });
    let (name, rest) = entry.split_at(end.unwrap_or(entry.len()));
    let rest = rest.trim_start_matches(BLANKS);
    let value = rest.strip_prefix(SEPARATORS).unwrap_or(rest);
    (name, value.trim_start_matches(BLANKS))
}

/// Works in UTF-16, because two escapes may form one character.
fn unescape(text: &str) -> Option<String> {
    let (mut letters, mut units) = (text.chars(), Vec::new());
    while let Some(mut letter) = letters.next() {
        if letter == '\\' {
            letter = match letters.next()? {
                'u' => {
                    let unit =
                        (0..4).try_fold(0, |sum, _| Some(sum * 16 + letters.next()?.to_digit(16)?));
                    units.push(u16::try_from(unit?).ok()?);
                    continue;
                }
                'f' => '\x0c',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                other => other,
            };
        }
        units.extend_from_slice(letter.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok()
}
