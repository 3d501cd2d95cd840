//! The unified diff of `--diff`. Lines are compared as bytes and escaped afterwards, so that
//! escaping cannot hide a change.

use std::time::{Duration, Instant};

use keystead_history::Values;
use similar::udiff::UnifiedHunkHeader;
use similar::{Algorithm, capture_diff_slices_deadline, group_diff_ops};

use super::coordination::text;
use crate::terminal::escape;

const CONTEXT_LINES: usize = 3;
/// Finding the shortest diff takes quadratic time. After this limit, a longer one is accepted.
const SEARCH_LIMIT: Duration = Duration::from_secs(1);

/// The diff of one key. It is empty if the values are equal.
pub(super) fn unified(key: &[u8], values: &Values, hex: bool) -> String {
    if values.before == values.after {
        return String::new();
    }
    let sides = [values.before.as_deref(), values.after.as_deref()];
    let [from, to] = sides.map(|it| it.map_or("/dev/null".to_owned(), |_| text(key, hex)));
    let [old, new] = sides.map(|it| {
        Vec::from_iter(
            it.unwrap_or_default()
                .split_inclusive(|byte| *byte == b'\n'),
        )
    });
    // A value such as `5432` is not expected to end with a newline.
    let has_newlines = sides.iter().flatten().any(|it| it.contains(&b'\n'));

    let deadline = Some(Instant::now() + SEARCH_LIMIT);
    let edits = capture_diff_slices_deadline(Algorithm::Myers, &old, &new, deadline);
    let mut diff = format!("--- {from}\n+++ {to}\n");
    for hunk in group_diff_ops(edits, CONTEXT_LINES) {
        diff += &format!("{}\n", UnifiedHunkHeader::new(&hunk));
        for change in hunk.iter().flat_map(|edit| edit.iter_changes(&old, &new)) {
            let ended = change.value().strip_suffix(b"\n");
            let line = ended.unwrap_or(change.value());
            let line = if hex { text(line, true) } else { escape(line) };
            diff += &format!("{}{line}\n", change.tag());
            if has_newlines && ended.is_none() {
                diff += "\\ No newline at end of file\n";
            }
        }
    }
    diff
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_change_is_visible_and_no_control_character_is_printed() {
        #[rustfmt::skip]
        let table: [(&[u8], &[u8], &str); 5] = [
            (b"1\n2\n3\n4\n5\n", b"1\n2\n3\n4\n", "@@ -2,4 +2,3 @@\n 2\n 3\n 4\n-5\n"),
            (b"a\n", b"a\r\n", "@@ -1 +1 @@\n-a\n+a\\x0d\n"),
            (b"a\n", b"a", "@@ -1 +1 @@\n-a\n+a\n\\ No newline at end of file\n"),
            (b"\xfe", b"\xff\r\0", "@@ -1 +1 @@\n-\\xfe\n+\\xff\\x0d\\x00\n"),
            (b"\\x1b", b"\x1b", "@@ -1 +1 @@\n-\\x1b\n+\\x1b\n"),
        ];
        for (before, after, hunks) in table {
            let [before, after] = [before, after].map(|it| Some(it.into()));
            let diff = unified(b"k\n", &Values { before, after }, false);
            assert_eq!(diff, format!("--- k\\n\n+++ k\\n\n{hunks}"));
        }
    }
}
