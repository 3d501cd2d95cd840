//! The framing of every object: `KSBACKUP`, the format version, the content, and a CRC-32C of the
//! object name and all preceding bytes. Because the checksum covers the name, one object cannot be
//! mistaken for another.

use bytes::Bytes;

use crate::error::{Error, Problem};
use crate::storage::Storage;

const MAGIC: &[u8; 8] = b"KSBACKUP";
/// The format of the names and the messages here. Records have their own, in each change.
const FORMAT: u32 = 2;

/// Returns the size of the object.
pub(super) async fn write(storage: &Storage, name: &str, content: &[u8]) -> Result<u64, Error> {
    let header = [&MAGIC[..], &FORMAT.to_le_bytes()].concat();
    let bytes = [&header, content, &checksum(name, &[&header, content])].concat();
    let size_bytes = bytes.len() as u64;
    storage.put(name, bytes.into()).await?;
    Ok(size_bytes)
}

/// Reads and checks an object, and returns its format and its content.
pub(super) async fn read(storage: &Storage, name: &str) -> Result<(u32, Bytes), Error> {
    let bytes = storage.get(name).await?;
    let checked = bytes.split_last_chunk().and_then(|(checked, found)| {
        let (format, content) = checked.strip_prefix(MAGIC)?.split_first_chunk()?;
        (*found == checksum(name, &[checked])).then_some((u32::from_le_bytes(*format), content))
    });
    match checked {
        None => Err(damaged(name, "its checksum is wrong")),
        Some((format, _)) if format > FORMAT => {
            let name = name.to_owned();
            let reason = format!("it has format {format}, and this release reads {FORMAT}");
            Err(Problem::Newer { name, reason }.into())
        }
        Some((format, content)) => Ok((format, bytes.slice_ref(content))),
    }
}

/// Checks an object. That needs no key.
pub(crate) async fn check(storage: &Storage, name: &str) -> Result<(), Error> {
    read(storage, name).await.map(drop)
}

fn checksum(name: &str, parts: &[&[u8]]) -> [u8; 4] {
    let of_name = keystead_checksum::crc32c(name.as_bytes());
    let append = |checksum, part: &&[u8]| keystead_checksum::crc32c_append(checksum, part);
    parts.iter().fold(of_name, append).to_le_bytes()
}

pub(super) fn damaged(name: &str, reason: impl ToString) -> Error {
    let (name, reason) = (name.to_owned(), reason.to_string());
    Problem::Damaged { name, reason }.into()
}
