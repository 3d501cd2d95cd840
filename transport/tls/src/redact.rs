//! Removes secrets from texts that quote what a user has typed, such as a private key in the place
//! of a file's name.

/// Stands for a secret.
pub const REDACTED: &str = "[redacted]";

/// Returns `text` without private keys of PEM or age, and the passwords in URLs.
pub fn redact(text: &str) -> String {
    let text = replace_all(text, |rest| {
        let start = rest.find("-----BEGIN ")?;
        let label = rest[start + 5..].split("-----").next()?;
        let length = match label.contains("PRIVATE KEY") {
            true => end_of_pem(&rest[start..]),
            false => return Some((start + 5, start + 5)),
        };
        Some((start, start + length))
    });
    let text = replace_all(&text, |rest| {
        let start = rest.find("AGE-SECRET-KEY-")?;
        let length = rest[start..].find(|it: char| !it.is_ascii_alphanumeric() && it != '-');
        Some((start, length.map_or(rest.len(), |length| start + length)))
    });
    replace_all(&text, |rest| {
        let start = rest.find("://")? + 3;
        // A password may contain a slash, as those of S3 do.
        let url = rest[start..].split([' ', '\n', '"', ',']).next()?;
        let user = url
            .rsplit_once('@')
            .and_then(|(user, _)| Some((user.find(':')?, user.len())));
        Some(user.map_or((start, start), |(colon, at)| {
            (start + colon + 1, start + at)
        }))
    })
}

/// The length of the block at the start of `text`, or of all the text if the block is cut off.
fn end_of_pem(text: &str) -> usize {
    let label = text.find("-----END ").map(|at| at + 5);
    let end = label.and_then(|at| Some(at + text[at..].find("-----")? + 5));
    end.unwrap_or(text.len())
}

/// Replaces each range that `find` returns for the remaining text. An empty range only skips the
/// text before it.
fn replace_all(mut text: &str, find: impl Fn(&str) -> Option<(usize, usize)>) -> String {
    let mut kept = String::new();
    while let Some((start, end)) = find(text) {
        kept += &text[..start];
        if end > start {
            kept += REDACTED;
        }
        text = &text[end..];
    }
    kept + text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_removed_and_all_other_text_stays() {
        for (text, expected) in [
            (
                "open -----BEGIN EC PRIVATE KEY-----\nab\n-----END EC PRIVATE KEY-----: no",
                "open *: no",
            ),
            (r#""-----BEGIN PRIVATE KEY-----\nab"#, "\"*"),
            ("'AGE-SECRET-KEY-1AB' and AGE-SECRET-KEY-PQ-1C", "'*' and *"),
            (
                "http://a:1,s3://id:a/b@c@host/x \"ü://u:p@h\"",
                "http://a:1,s3://id:*@host/x \"ü://u:*@h\"",
            ),
        ] {
            assert_eq!(redact(text), expected.replace('*', REDACTED));
        }
        let harmless =
            "no line is -----BEGIN CERTIFICATE-----; http://a:1 me@b unix:///run/a@1.sock ://";
        assert_eq!(redact(harmless), harmless);
    }
}
