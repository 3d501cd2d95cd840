//! Formats strings and sizes as Go does, and parses Go's quoted strings. The output
//! formats and the commands that read lines need this to match etcdctl.

use std::str;

/// Formats like `%q`: in double quotes, with unprintable characters escaped.
pub fn quote(bytes: &[u8]) -> String {
    let mut quoted = String::from('"');
    for chunk in bytes.utf8_chunks() {
        chunk.valid().chars().for_each(|c| escape(c, &mut quoted));
        for byte in chunk.invalid() {
            quoted.push_str(&format!("\\x{byte:02x}"));
        }
    }
    quoted.push('"');
    quoted
}

fn escape(c: char, quoted: &mut String) {
    let short = match c {
        '\x07' => 'a',
        '\x08' => 'b',
        '\x0c' => 'f',
        '\n' => 'n',
        '\r' => 'r',
        '\t' => 't',
        '\x0b' => 'v',
        '"' | '\\' => c,
        _ if is_printable(c) => return quoted.push(c),
        _ => {
            let code = u32::from(c);
            quoted.push_str(&match code {
                0..0x80 => format!("\\x{code:02x}"),
                0x80..0x1_0000 => format!("\\u{code:04x}"),
                _ => format!("\\U{code:08x}"),
            });
            return;
        }
    };
    quoted.push('\\');
    quoted.push(short);
}

/// Rust's debug escapes cover the same characters as Go's `IsPrint`, except for combining marks at
/// the start of a string. The letter before `c` avoids that difference.
fn is_printable(c: char) -> bool {
    let pair: String = ['a', c].iter().collect();
    c == '\'' || pair.escape_debug().eq(['a', c])
}

/// Parses a quoted string at the start of `text`: in double quotes with Go's escapes, or in back
/// quotes. Returns the string and the remaining text. Bytes that are not UTF-8 are kept.
pub fn unquote(text: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    if let Some(rest) = text.strip_prefix(b"`") {
        let end = rest.iter().position(|byte| *byte == b'`')?;
        return Some((rest[..end].to_vec(), &rest[end + 1..]));
    }
    let mut rest = text.strip_prefix(b"\"")?;
    let mut word = Vec::new();
    loop {
        let (first, after) = rest.split_first()?;
        rest = after;
        match first {
            b'"' => return Some((word, rest)),
            b'\n' => return None,
            b'\\' => rest = unescape(rest, &mut word)?,
            byte => word.push(*byte),
        }
    }
}

/// Parses an escape sequence after its backslash.
fn unescape<'a>(text: &'a [u8], word: &mut Vec<u8>) -> Option<&'a [u8]> {
    let (&kind, rest) = text.split_first()?;
    let digits = |count: usize, radix: u32, from: &'a [u8]| {
        let digits = from.get(..count)?;
        let is_digit = |byte: &u8| char::from(*byte).is_digit(radix);
        let digits = digits.iter().all(is_digit).then_some(digits)?;
        let number = u32::from_str_radix(str::from_utf8(digits).ok()?, radix);
        Some((number.ok()?, &from[count..]))
    };
    let (value, rest) = match kind {
        b'a' => (7, rest),
        b'b' => (8, rest),
        b'f' => (12, rest),
        b'n' => (10, rest),
        b'r' => (13, rest),
        b't' => (9, rest),
        b'v' => (11, rest),
        b'"' | b'\\' => (u32::from(kind), rest),
        b'x' => digits(2, 16, rest)?,
        b'0'..=b'7' => digits(3, 8, text)?,
        b'u' | b'U' => {
            let (code, rest) = digits(if kind == b'u' { 4 } else { 8 }, 16, rest)?;
            let c = char::from_u32(code)?;
            word.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
            return Some(rest);
        }
        _ => return None,
    };
    word.push(u8::try_from(value).ok()?);
    Some(rest)
}

/// Removes white space around a line, and the byte order mark that some editors write at the start
/// of a file.
pub fn trim_line(line: &[u8]) -> &[u8] {
    let marked = line.strip_prefix("\u{feff}".as_bytes());
    marked.unwrap_or(line).trim_ascii()
}

/// Splits a line into words as etcdctl does: at white space outside of quotes. Returns None if a
/// quoted word has an invalid escape, or no end.
pub fn split_words(line: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut words = Vec::new();
    let mut rest = line;
    while let Some(&first) = rest.first() {
        let is_quote = matches!(first, b'"' | b'\'');
        let quoted = is_quote.then(|| end_of_quoted(rest, first)).flatten();
        let end = match quoted {
            Some(end) if first == b'"' => {
                words.push(unquote(&rest[..end])?.0);
                end
            }
            Some(end) => {
                words.push(rest[1..end - 1].to_vec());
                end
            }
            None if is_quote => return None,
            None if first.is_ascii_whitespace() => 1,
            None => {
                let end = rest.iter().position(u8::is_ascii_whitespace);
                let end = end.unwrap_or(rest.len());
                words.push(rest[..end].to_vec());
                end
            }
        };
        rest = &rest[end..];
    }
    Some(words)
}

/// Returns the position after the closing quote of a quoted word. Only double quotes can be
/// escaped.
fn end_of_quoted(text: &[u8], quote: u8) -> Option<usize> {
    let mut escaped = false;
    for (at, byte) in text.iter().enumerate().skip(1) {
        if escaped {
            escaped = false;
        } else if *byte == b'\\' && quote == b'"' {
            escaped = true;
        } else if *byte == quote {
            return Some(at + 1);
        }
    }
    None
}

/// Formats bytes as `--hex` does: `\x66\x6f`.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("\\x{byte:02x}")).collect()
}

/// Formats a size as in etcdctl's tables: `20 kB`, `2.1 MB`.
pub fn size(bytes: u64) -> String {
    const UNITS: [&str; 7] = ["B", "kB", "MB", "GB", "TB", "PB", "EB"];
    if bytes < 10 {
        return format!("{bytes} B");
    }
    let thousands = bytes.ilog10() / 3;
    let value = (bytes as f64 / 1000f64.powi(thousands as i32) * 10.0 + 0.5).floor() / 10.0;
    let unit = UNITS[thousands as usize];
    if value < 10.0 {
        format!("{value:.1} {unit}")
    } else {
        format!("{value:.0} {unit}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_quoted_as_in_go() {
        for (bytes, quoted) in [
            (&b"plain"[..], r#""plain""#),
            (b"say \"hi\"\\", r#""say \"hi\"\\""#),
            (b"it's\n\t\x07\x00\x7f", r#""it's\n\t\a\x00\x7f""#),
            (b"\xff\xc3", r#""\xff\xc3""#),
            ("ж é 世".as_bytes(), "\"ж é 世\""),
            (
                "\u{200b}\u{a0}\u{e0001}".as_bytes(),
                r#""\u200b\u00a0\U000e0001""#,
            ),
            ("e\u{301}\u{301}".as_bytes(), "\"e\u{301}\u{301}\""),
        ] {
            assert_eq!(quote(bytes), quoted);
        }
    }

    #[test]
    fn quoted_strings_are_parsed_back() {
        for bytes in [
            &b""[..],
            b"a b",
            b"\"'\\`",
            b"\x00\n\xff\xfe",
            "ж\u{200b}\u{e0001}".as_bytes(),
        ] {
            let quoted = format!("{}) rest", quote(bytes));
            assert_eq!(
                unquote(quoted.as_bytes()),
                Some((bytes.to_vec(), &b") rest"[..]))
            );
        }
        assert_eq!(unquote(b"`raw\\n`x"), Some((b"raw\\n".to_vec(), &b"x"[..])));
        assert_eq!(unquote(b"\"\xff\""), Some((b"\xff".to_vec(), &b""[..])));
        assert_eq!(
            unquote(br#""\101\u0416""#),
            Some(("AЖ".as_bytes().to_vec(), &b""[..]))
        );
        for bad in [
            "",
            "word",
            "\"open",
            r#""\q""#,
            r#""\x0""#,
            r#""\x+1""#,
            r#""\777""#,
        ] {
            assert_eq!(unquote(bad.as_bytes()), None, "{bad}");
        }
    }

    #[test]
    fn lines_are_split_at_spaces_outside_of_quotes() {
        let divided = |line: &str| -> Vec<String> {
            let words = split_words(line.as_bytes())
                .expect("good escapes")
                .into_iter();
            words
                .map(|word| String::from_utf8(word).expect("text"))
                .collect()
        };
        assert_eq!(
            divided("put  key1 \"a \\\"b\\\" c\"\t'd \\e'"),
            ["put", "key1", "a \"b\" c", "d \\e"]
        );
        assert_eq!(
            divided("get it's --prefix=\"x\""),
            ["get", "it's", "--prefix=\"x\""]
        );
        assert_eq!(split_words(b"put k 'open"), None);
        assert_eq!(divided("'a''' "), ["a", ""]);
        assert_eq!(split_words(br#"put "\q""#), None);
        assert_eq!(
            split_words(b"put k\xff"),
            Some(vec![b"put".to_vec(), b"k\xff".to_vec()])
        );
    }

    #[test]
    fn sizes_are_formatted_as_in_etcdctl() {
        for (bytes, text) in [
            (0, "0 B"),
            (9, "9 B"),
            (82, "82 B"),
            (999, "999 B"),
            (1000, "1.0 kB"),
            (20_480, "20 kB"),
            (2_147_483_648, "2.1 GB"),
            (u64::MAX, "18 EB"),
        ] {
            assert_eq!(size(bytes), text);
        }
    }
}
