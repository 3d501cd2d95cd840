//! Prevents terminal escape injection. Names, keys, values and the output of jobs come from other
//! hosts, and their control characters could change the window, hide lines or fill the clipboard.

use std::fmt::Write as _;
use std::io::{self, BufWriter, StdoutLock, Write};

use anstyle::Style;

use crate::error_output::ErrorOutput;

/// The standard output, with or without [`escape`].
pub struct Output {
    out: BufWriter<StdoutLock<'static>>,
    escapes: bool,
}

impl Output {
    /// Locks the standard output.
    pub fn new(escapes: bool) -> Output {
        let out = BufWriter::new(io::stdout().lock());
        Output { out, escapes }
    }

    /// Writes a text in a style.
    pub fn styled(&mut self, style: Style, text: &[u8]) -> io::Result<()> {
        write!(self.out, "{style}")?;
        self.write_all(text)?;
        write!(self.out, "{style:#}")
    }

    /// The output without the escaping, for what has styles of its own and was escaped before.
    pub fn unescaped(&mut self) -> &mut impl Write {
        &mut self.out
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.escapes {
            return self.out.write(bytes);
        }
        self.out.write_all(escape(bytes).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// Prints a line to stderr.
pub fn report(line: &str) {
    anstream::eprintln!("{}", escape(line.as_bytes()));
}

/// Prints a notice from a command that keeps running. The line is prefixed with this binary's name,
/// because a child process may share stderr. A closed or full stderr does not stop the command.
pub fn notice(line: &str) {
    let line = format!("keystead: {}\n", escape(line.as_bytes()));
    let _ = ErrorOutput.write_all(line.as_bytes());
}

/// Escapes control characters and invalid UTF-8, except for tabs and line endings. JSON stays
/// valid, because it has the characters below a space only in escaped form.
pub fn escape(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        let mut letters = chunk.valid().chars().peekable();
        while let Some(letter) = letters.next() {
            let stays = match letter {
                '\t' | '\n' => true,
                '\r' => letters.peek() == Some(&'\n'),
                _ => !letter.is_control(),
            };
            let code = u32::from(letter);
            // Writing to a String never fails.
            let _ = match (stays, code) {
                (true, _) => text.write_char(letter),
                (false, ..0x20) => write!(text, "\\x{code:02x}"),
                (false, _) => write!(text, "\\u{code:04x}"),
            };
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_acts_on_a_terminal_is_escaped() {
        for (bytes, expected) in [
            (&b"\x1b]0;title\x07"[..], r"\x1b]0;title\x07"),
            (b"shown\rhidden\x08", r"shown\x0dhidden\x08"),
            (b"\x9b2J\xc2\x9b2J\x7f", r"\x9b2J\u009b2J\u007f"),
            ("a\tä\\\r\n\"b\"\n".as_bytes(), "a\tä\\\r\n\"b\"\n"),
        ] {
            assert_eq!(escape(bytes), expected);
        }
    }
}
