//! What the fuzz targets in `bin/` share. tests/checkers/fuzz/run builds and runs them.
//!
//! A target writes its seeds when it starts, with the product's own encoders. It repairs the
//! checksums of each input, so that a mutation reaches the parser behind them. It compiles a
//! private parser from its source file, so that the product exports nothing for fuzzing.

pub mod member;

use std::path::Path;
use std::{env, fs};

/// Separates the pages, batches or objects of an input. Unlike offsets or lengths, it stays valid
/// when a mutation inserts or removes bytes.
const SEPARATOR: &[u8] = b"\xf5--\xf5";

/// Writes seeds into the directory `KEYSTEAD_FUZZ_CORPUS`. A replay of one input has none.
pub fn write_seeds(seeds: impl FnOnce() -> Vec<Vec<u8>>) {
    let Some(corpus) = env::var_os("KEYSTEAD_FUZZ_CORPUS") else {
        return;
    };
    for (number, seed) in seeds().iter().enumerate() {
        fs::write(Path::new(&corpus).join(format!("seed-{number}")), seed).unwrap();
    }
}

/// Makes one input of several parts.
pub fn join(parts: impl IntoIterator<Item = impl Into<Vec<u8>>>) -> Vec<u8> {
    Vec::from_iter(parts.into_iter().map(Into::into)).join(SEPARATOR)
}

/// The parts of an input. There is at least one.
pub fn split(input: &[u8]) -> Vec<&[u8]> {
    let (mut parts, mut begin) = (Vec::new(), 0);
    for end in memchr::memmem::find_iter(input, SEPARATOR) {
        parts.push(&input[begin..end]);
        begin = end + SEPARATOR.len();
    }
    parts.push(&input[begin..]);
    parts
}

/// Removes the zeros at the end, on which most mutations would be wasted.
pub fn without_padding(bytes: &[u8]) -> &[u8] {
    let last = bytes.iter().rposition(|byte| *byte != 0);
    &bytes[..last.map_or(0, |last| last + 1)]
}

/// Adds zeros up to a multiple of `unit_bytes`, and at least up to one unit.
pub fn padded(bytes: &[u8], unit_bytes: usize) -> Vec<u8> {
    let mut padded = vec![0; bytes.len().max(1).next_multiple_of(unit_bytes)];
    padded[..bytes.len()].copy_from_slice(bytes);
    padded
}

/// Splits an input into its first line, which is text, and the rest.
pub fn first_line(input: &[u8]) -> Option<(&str, &[u8])> {
    let end = memchr::memchr(b'\n', input)?;
    Some((str::from_utf8(&input[..end]).ok()?, &input[end + 1..]))
}
