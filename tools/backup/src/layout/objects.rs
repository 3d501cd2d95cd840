//! The bytes of a backup's objects: `KSBACKUP`, the format, the content, and a CRC-32C of the name and of all that.
//! With the name in the checksum, an object cannot pass for another.

use bytes::Bytes;
use keystead_proto::internal::Cursor;
use keystead_proto::replication::Batch;
use prost::Message;

use super::names::{Folder, Mark, Piece};
use crate::error::{Error, Problem};
use crate::storage::Storage;
use crate::time::Time;

const MAGIC: &[u8; 8] = b"KSBACKUP";
/// The format of the names and the messages here. Records have their own, in each change.
const FORMAT: u32 = 1;
const HEADER_BYTES: usize = MAGIC.len() + size_of::<u32>();

/// A batch with changes, and when they were made.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Entry {
    #[prost(message, required, tag = "1")]
    pub batch: Batch,
    /// The last time at which the source was seen without these changes.
    #[prost(int64, tag = "2")]
    pub not_before_ms: i64,
    #[prost(int64, tag = "3")]
    pub received_ms: i64,
}

/// The content of a piece.
#[derive(Clone, PartialEq, Message)]
struct Entries {
    #[prost(message, repeated, tag = "1")]
    entries: Vec<Entry>,
}

impl Entry {
    /// Encodes the entry so that a piece is a concatenation of such bytes.
    pub(crate) fn into_bytes(self) -> Bytes {
        let entries = vec![self];
        Entries { entries }.encode_to_vec().into()
    }
}

/// The end of a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub mark: Mark,
    /// Where the feed continues.
    pub cursor: Cursor,
    /// The last time at which the source was seen without later changes.
    pub current: Time,
}

#[derive(Clone, PartialEq, Message)]
struct StoredHead {
    #[prost(string, tag = "1")]
    mark: String,
    #[prost(message, required, tag = "2")]
    cursor: Cursor,
    #[prost(int64, tag = "3")]
    current_ms: i64,
}

/// Stores the concatenation of `content`. Returns the size of the object.
pub(crate) async fn write(storage: &Storage, name: &str, content: &[Bytes]) -> Result<u64, Error> {
    let length = content.iter().map(Bytes::len).sum::<usize>();
    let mut bytes = Vec::with_capacity(HEADER_BYTES + length + size_of::<u32>());
    bytes.extend_from_slice(MAGIC);
    bytes.extend_from_slice(&FORMAT.to_le_bytes());
    content.iter().for_each(|it| bytes.extend_from_slice(it));
    bytes.extend_from_slice(&checksum(name, &bytes));
    let size_bytes = bytes.len() as u64;
    storage.put(name, bytes.into()).await?;
    Ok(size_bytes)
}

/// Reads and checks an object, and returns its content.
pub(crate) async fn read(storage: &Storage, name: &str) -> Result<Bytes, Error> {
    let bytes = storage.get(name).await?;
    let checked = bytes.split_last_chunk().and_then(|(checked, found)| {
        let (format, content) = checked.strip_prefix(MAGIC)?.split_first_chunk()?;
        (*found == checksum(name, checked)).then_some((u32::from_le_bytes(*format), content))
    });
    match checked {
        None => Err(damaged(name, "its checksum is wrong")),
        Some((format, _)) if format > FORMAT => {
            let name = name.to_owned();
            let reason = format!("it has format {format}, and this release reads {FORMAT}");
            Err(Problem::Newer { name, reason }.into())
        }
        Some((_, content)) => Ok(bytes.slice_ref(content)),
    }
}

pub(crate) async fn read_piece(
    storage: &Storage,
    folder: Folder,
    piece: &Piece,
) -> Result<Vec<Entry>, Error> {
    let name = folder.piece(piece);
    let decoded = Entries::decode(read(storage, &name).await?);
    Ok(decoded.map_err(|error| damaged(&name, error))?.entries)
}

pub(crate) async fn write_head(
    storage: &Storage,
    folder: Folder,
    head: &Head,
) -> Result<u64, Error> {
    let stored = StoredHead {
        mark: head.mark.to_string(),
        cursor: head.cursor,
        current_ms: head.current.0,
    };
    write(storage, &folder.head(), &[stored.encode_to_vec().into()]).await
}

pub(crate) async fn read_head(storage: &Storage, folder: Folder) -> Result<Head, Error> {
    let name = folder.head();
    let stored = StoredHead::decode(read(storage, &name).await?);
    let stored = stored.map_err(|error| damaged(&name, error))?;
    Ok(Head {
        mark: Mark::parse(&stored.mark).ok_or_else(|| damaged(&name, "its mark is malformed"))?,
        cursor: stored.cursor,
        current: Time(stored.current_ms),
    })
}

fn checksum(name: &str, bytes: &[u8]) -> [u8; 4] {
    keystead_checksum::crc32c_append(keystead_checksum::crc32c(name.as_bytes()), bytes)
        .to_le_bytes()
}

fn damaged(name: &str, reason: impl ToString) -> Error {
    let (name, reason) = (name.to_owned(), reason.to_string());
    Problem::Damaged { name, reason }.into()
}
