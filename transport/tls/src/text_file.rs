//! Reads password files, profiles and other text files that people edit, however their editor has
//! saved them. The client and the member's configuration both use it.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// The largest file that [`read`] takes, as for a member's configuration.
const MAX_BYTES: usize = 256 << 10;

/// Reads and [decodes](decode) a small file.
///
/// # Errors
/// The file cannot be read, is too large or is not text.
pub fn read(file: &Path) -> io::Result<String> {
    read_from(File::open(file)?)
}

fn read_from(source: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    let mut limited = source.take(MAX_BYTES as u64 + 1);
    if limited.read_to_end(&mut bytes)? > MAX_BYTES {
        let limit = MAX_BYTES >> 10;
        return Err(io::Error::other(format!("it is larger than {limit} KiB")));
    }
    decode(&bytes).ok_or_else(|| io::Error::other("it is neither UTF-8 nor UTF-16"))
}

/// Reads a password or another secret: the whole file without the line ends after it.
///
/// # Errors
/// Those of [`read`], and an empty file. The text never quotes the contents.
pub fn read_secret(file: &Path) -> io::Result<String> {
    read_secret_from(File::open(file)?)
}

/// Like [`read_secret`], for a stream such as the standard input.
///
/// # Errors
/// Those of [`read_secret`].
pub fn read_secret_from(source: impl Read) -> io::Result<String> {
    match read_from(source)?.trim_end_matches(['\r', '\n']) {
        "" => Err(io::Error::other("it is empty")),
        secret => Ok(secret.to_owned()),
    }
}

/// Decodes a file by its byte order mark: UTF-8 or UTF-16. Editors and shells on Windows write
/// both.
pub fn decode(bytes: &[u8]) -> Option<String> {
    let utf_16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (units, rest) = bytes.as_chunks();
        let units: Vec<u16> = units.iter().copied().map(unit).collect();
        String::from_utf16(&units).ok().filter(|_| rest.is_empty())
    };
    match bytes {
        [0xff, 0xfe, rest @ ..] => utf_16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf_16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
    }
}
