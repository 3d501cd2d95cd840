//! The objects with a source's data: chunks, and the parts of snapshots. They are compressed, and
//! then encrypted if the backup agent has recipients. Format 1 stores their content unmodified.

use std::io::{Read, Write};

use bytes::Bytes;
use flate2::Compression;
use flate2::bufread::GzDecoder;
use flate2::write::GzEncoder;
use keystead_proto::replication::Batch;
use prost::Message;
use tokio::task::spawn_blocking;

use super::frame::{self, damaged};
use super::head::{Head, StoredHead};
use crate::error::Error;
use crate::keys::{Identities, Recipients};
use crate::storage::Storage;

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

/// The content of a chunk.
#[derive(Clone, PartialEq, Message)]
struct Entries {
    #[prost(message, repeated, tag = "1")]
    entries: Vec<Entry>,
}

#[derive(Clone, PartialEq, Message)]
struct Packed {
    #[prost(bytes = "bytes", tag = "1")]
    data: Bytes,
    #[prost(bool, tag = "2")]
    is_encrypted: bool,
    /// The size of the content.
    #[prost(uint64, tag = "3")]
    size_bytes: u64,
    /// The end of the chain after a chunk, so that a backup agent needs no key to continue there.
    #[prost(message, optional, tag = "4")]
    end: Option<StoredHead>,
}

/// What a chunk tells about its end without a key.
pub(crate) enum ChunkEnd {
    Head(Head),
    /// Format 1 has only its entries.
    After(Vec<Entry>),
}

impl Entry {
    /// Encodes the entry so that a chunk is a concatenation of such bytes.
    pub(crate) fn into_bytes(self) -> Bytes {
        let entries = vec![self];
        Entries { entries }.encode_to_vec().into()
    }
}

/// Stores the concatenation of `content`. A chunk has an `end`. Returns the size of the object.
pub(crate) async fn write(
    storage: &Storage,
    recipients: &Recipients,
    name: &str,
    content: Vec<Bytes>,
    end: Option<&Head>,
) -> Result<u64, Error> {
    let (recipients, end) = (recipients.clone(), end.map(StoredHead::new));
    let packed = spawn_blocking(move || {
        let packed = pack(&content, &recipients);
        packed.map(|packed| Packed { end, ..packed }.encode_to_vec())
    });
    let packed = packed.await.expect("packing does not panic")?;
    frame::write(storage, name, &packed).await
}

fn pack(content: &[Bytes], recipients: &Recipients) -> Result<Packed, Error> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    let written = content.iter().try_for_each(|it| encoder.write_all(it));
    let data = written.and_then(|()| encoder.finish());
    let data = data.expect("writing to memory does not fail");
    Ok(Packed {
        data: match recipients.is_empty() {
            true => data.into(),
            false => recipients.encrypt(&data)?.into(),
        },
        is_encrypted: !recipients.is_empty(),
        size_bytes: content.iter().map(|it| it.len() as u64).sum(),
        end: None,
    })
}

/// Reads and checks an object, and returns its content. Unpacking it blocks.
pub(crate) async fn read(
    storage: &Storage,
    identities: &Identities,
    name: &str,
) -> Result<Bytes, Error> {
    let packed: Packed = match frame::read(storage, name).await? {
        (1, content) => return Ok(content),
        (_, content) => decode(name, content)?,
    };
    let mut data = packed.data;
    if packed.is_encrypted {
        let plain = identities.decrypt(&data);
        let plain = plain.map_err(|error| damaged(name, error))?;
        data = plain.ok_or_else(|| Error::NoIdentity(name.into()))?.into();
    }
    let mut content = Vec::new();
    let mut decoder = GzDecoder::new(&*data).take(packed.size_bytes);
    match decoder.read_to_end(&mut content) {
        Ok(size) if size as u64 == packed.size_bytes => Ok(content.into()),
        Ok(_) => Err(damaged(name, "its content is too short")),
        Err(error) => Err(damaged(name, error)),
    }
}

pub(crate) async fn read_chunk(
    storage: &Storage,
    identities: &Identities,
    name: &str,
) -> Result<Vec<Entry>, Error> {
    let content = read(storage, identities, name).await?;
    Ok(decode::<Entries>(name, content)?.entries)
}

pub(crate) async fn read_end(storage: &Storage, chunk: &str) -> Result<ChunkEnd, Error> {
    match frame::read(storage, chunk).await? {
        (1, content) => Ok(ChunkEnd::After(decode::<Entries>(chunk, content)?.entries)),
        (_, content) => {
            let end = decode::<Packed>(chunk, content)?.end.unwrap_or_default();
            end.head(chunk).map(ChunkEnd::Head)
        }
    }
}

fn decode<M: Message + Default>(name: &str, content: Bytes) -> Result<M, Error> {
    M::decode(content).map_err(|error| damaged(name, error))
}
