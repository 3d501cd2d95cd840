//! Bounds the length of client-controlled text in the log.

/// Truncates a text that a client has chosen, or that quotes one, to a length for the log.
pub(crate) fn shorten(text: &str) -> &str {
    const MAX_CHARS: usize = 1000;
    let end = text.char_indices().nth(MAX_CHARS);
    end.map_or(text, |(end, _)| &text[..end])
}
