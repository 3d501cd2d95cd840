//! Removes the lines that have nothing but tags, comments and white space. Jinja's `trim_blocks`
//! does not fit: it also joins a line with text to the next one, if it ends with a tag.

use std::ops::Range;

use minijinja::machinery::{self, Token};
use minijinja::{Environment, Error};

/// A part of the source.
enum Piece<'a> {
    /// Text, up to and including the next line feed.
    Text(&'a str),
    /// `{% … %}` or `{# … #}`. It may span several lines of the file, which then count as one.
    Tag(&'a str),
    /// `{{ … }}`.
    Value(&'a str),
}

/// Returns a source whose lines of tags write nothing. All tags keep their line numbers.
pub(super) fn prepare(environment: &Environment, source: &str) -> Result<String, Error> {
    let mut pieces = Vec::new();
    let mut copied = 0;
    for markup in markup(environment, source)? {
        let text = &source[copied..markup.start];
        pieces.extend(text.split_inclusive('\n').map(Piece::Text));
        copied = markup.end;
        pieces.push(match &source[markup] {
            value if value.starts_with("{{") => Piece::Value(value),
            tag => Piece::Tag(tag),
        });
    }
    pieces.extend(source[copied..].split_inclusive('\n').map(Piece::Text));

    let mut prepared = String::with_capacity(source.len());
    for line in pieces.split_inclusive(Piece::ends_line) {
        if line.iter().all(Piece::is_blank) && line.iter().any(|it| matches!(it, Piece::Tag(_))) {
            push_tags(&mut prepared, line);
        } else {
            prepared.extend(line.iter().map(Piece::source));
        }
    }
    Ok(prepared)
}

/// Leaves out the white space, except on the side of a tag that has a `+`. The line feed moves into
/// the last tag.
fn push_tags(prepared: &mut String, line: &[Piece]) {
    for (index, piece) in line.iter().enumerate() {
        let mut following = line[index + 1..].iter().map(Piece::source);
        let is_kept = following.next().is_some_and(|it| it.get(2..3) == Some("+"))
            || prepared.ends_with("+%}")
            || prepared.ends_with("+#}");
        if is_kept || matches!(piece, Piece::Tag(_)) {
            prepared.push_str(piece.source());
        } else if piece.ends_line() {
            let inside = &prepared[..prepared.len() - "%}".len()];
            prepared.insert(inside.strip_suffix('-').unwrap_or(inside).len(), '\n');
        }
    }
}

/// The places of all tags, comments and values, in order.
fn markup(environment: &Environment, source: &str) -> Result<Vec<Range<usize>>, Error> {
    let (mut found, mut start, mut read) = (Vec::new(), 0, 0);
    for token in machinery::tokenize(source, false, environment.syntax().clone()) {
        let (token, span) = token?;
        let (from, to) = (span.start_offset as usize, span.end_offset as usize);
        match token {
            Token::TemplateData(_) | Token::BlockStart | Token::VariableStart => {
                found.extend(tags_without_tokens(source, read..from));
                start = from;
            }
            Token::BlockEnd | Token::VariableEnd => found.push(start..to),
            _ => {}
        }
        read = to;
    }
    found.extend(tags_without_tokens(source, read..source.len()));
    Ok(found)
}

/// Between two tokens there are only comments, `raw`, `endraw`, and white space that a `-` removes.
fn tags_without_tokens(source: &str, mut gap: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    std::iter::from_fn(move || {
        let start = gap.start + source[gap.clone()].find('{')?;
        let (opening, rest) = source[start..gap.end].split_at_checked(2)?;
        let closing = if opening == "{#" { "#}" } else { "%}" };
        gap.start = start + opening.len() + rest.find(closing)? + closing.len();
        Some(start..gap.start)
    })
}

impl Piece<'_> {
    fn source(&self) -> &str {
        let (Piece::Text(source) | Piece::Tag(source) | Piece::Value(source)) = self;
        source
    }

    fn ends_line(&self) -> bool {
        matches!(self, Piece::Text(text) if text.ends_with('\n'))
    }

    fn is_blank(&self) -> bool {
        match self {
            Piece::Text(text) => text.trim_ascii().is_empty(),
            Piece::Tag(_) => true,
            Piece::Value(_) => false,
        }
    }
}
