//! Prints the entries of a member's write-ahead log, for `tests/checkers/robustness`.
//!
//! `dump_log DIRECTORY` prints one line per entry: its index, its term, and each of its records as
//! `KIND:PAYLOAD`, with the payload in base64. The last entries may be uncommitted. Opening a log
//! writes to it, so pass a copy of `member/wal`.

use std::env;
use std::error::Error;
use std::io::{self, BufWriter, Write as _};
use std::path::PathBuf;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use keystead_proto::internal::{Entry, Record};
use keystead_storage::wal::{Disk, Options, Wal};
use prost::{DecodeError, Message as _};

/// The first byte of an entry that has records; see docs/storage-format.md.
const COMMAND: u8 = 1;

fn main() -> Result<(), Box<dyn Error>> {
    let directory = env::args_os().nth(1).map(PathBuf::from);
    let directory = directory.filter(|it| it.is_dir());
    let disk = Disk::open(&directory.ok_or("usage: dump_log DIRECTORY")?)?;
    let (wal, recovered) = Wal::open(Arc::new(disk), Options::default())?;
    let end = recovered.last.map_or(0, |last| last.index + 1);

    let mut out = BufWriter::new(io::stdout().lock());
    for entry in wal.read(0..end, usize::MAX)? {
        write!(out, "{} {}", entry.id.index, entry.id.term)?;
        for record in records(&entry.payload)? {
            let payload = BASE64_STANDARD.encode(&record.payload);
            write!(out, " {}:{payload}", record.kind().as_str_name())?;
        }
        writeln!(out)?;
    }
    Ok(out.flush()?)
}

fn records(payload: &[u8]) -> Result<Vec<Record>, DecodeError> {
    match payload {
        [COMMAND, entry @ ..] => Ok(Entry::decode(entry)?.records),
        _ => Ok(Vec::new()),
    }
}
