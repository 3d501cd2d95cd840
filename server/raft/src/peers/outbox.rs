//! The frames that wait for the socket of a connection to another member.
//!
//! Large log entries are not copied into a frame: the socket gets the log's own bytes, which all
//! followers share. The frames are those of `frame.rs`, byte for byte.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, Bytes, BytesMut};
use keystead_proto::peer::{AppendEntriesRequest, PeerRequest, peer_request};
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};

use super::frame;

/// Entries up to this size are copied, which costs less than another slice in the write call.
const COPIED_BYTES: usize = 4 << 10;

// The numbers of the fields in peer.proto that lead to an entry's bytes.
const REQUEST_APPEND_ENTRIES: u32 = 2;
const APPEND_ENTRIES: u32 = 4;
const ENTRY_STORED: u32 = 2;

/// The unsent bytes: first `parts`, then `last`.
#[derive(Default)]
pub(super) struct Outbox {
    /// No part is empty.
    parts: VecDeque<Bytes>,
    parts_bytes: usize,
    last: BytesMut,
}

impl Outbox {
    /// Adds the frame of a request.
    pub(super) fn put(&mut self, id: u64, body: peer_request::Body) {
        match body {
            peer_request::Body::AppendEntries(append) if append.encoded_len() > COPIED_BYTES => {
                let parts = encode_in_parts(id, append);
                self.last.extend_from_slice(&frame::head(&parts));
                let before = self.last.split().freeze();
                for part in [before].into_iter().chain(parts) {
                    self.parts_bytes += part.len();
                    self.parts.push_back(part);
                }
            }
            other => {
                let body = Some(other);
                frame::put(&mut self.last, &PeerRequest { id, body });
            }
        }
    }
}

/// Encodes the request for an append. Each large entry is a part of its own, and no part is empty.
fn encode_in_parts(id: u64, mut append: AppendEntriesRequest) -> Vec<Bytes> {
    let (mut parts, mut copied) = (Vec::new(), BytesMut::new());
    PeerRequest { id, body: None }.encode_raw(&mut copied);
    begin_field(&mut copied, REQUEST_APPEND_ENTRIES, append.encoded_len());
    let entries = std::mem::take(&mut append.entries);
    append.encode_raw(&mut copied);
    for mut entry in entries {
        begin_field(&mut copied, APPEND_ENTRIES, entry.encoded_len());
        if entry.stored.len() <= COPIED_BYTES {
            entry.encode_raw(&mut copied);
            continue;
        }
        let stored = std::mem::take(&mut entry.stored);
        entry.encode_raw(&mut copied);
        begin_field(&mut copied, ENTRY_STORED, stored.len());
        parts.extend([copied.split().freeze(), stored]);
    }
    parts.extend((!copied.is_empty()).then(|| copied.freeze()));
    parts
}

fn begin_field(out: &mut BytesMut, number: u32, length: usize) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(length as u64, out);
}

impl Buf for Outbox {
    fn remaining(&self) -> usize {
        self.parts_bytes + self.last.len()
    }

    fn chunk(&self) -> &[u8] {
        self.parts.front().map_or(&self.last[..], |part| part)
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let parts = self.parts.iter().map(|part| &part[..]);
        let chunks = parts.chain((!self.last.is_empty()).then_some(&self.last[..]));
        let mut filled = 0;
        for (slice, chunk) in slices.iter_mut().zip(chunks) {
            *slice = IoSlice::new(chunk);
            filled += 1;
        }
        filled
    }

    fn advance(&mut self, mut bytes: usize) {
        while let Some(part) = self.parts.front_mut() {
            let taken = bytes.min(part.len());
            part.advance(taken);
            self.parts_bytes -= taken;
            bytes -= taken;
            if !part.is_empty() {
                return;
            }
            self.parts.pop_front();
        }
        self.last.advance(bytes);
    }
}

#[cfg(test)]
mod tests {
    use keystead_proto::peer::{Entry, LogId, Ping, Vote};

    use super::*;

    fn append(entries: &[Bytes]) -> peer_request::Body {
        let id = |index| Some(LogId { term: 3, index });
        let entry = |(index, stored): (u64, &Bytes)| Entry {
            id: id(index),
            stored: stored.clone(),
        };
        peer_request::Body::AppendEntries(AppendEntriesRequest {
            vote: Some(Vote::default()),
            prev: id(7),
            committed: id(5),
            entries: (8..).zip(entries).map(entry).collect(),
        })
    }

    #[test]
    fn the_bytes_equal_ordinary_frames_however_much_the_socket_takes() {
        let [small, limit, large] =
            [1, COPIED_BYTES, COPIED_BYTES + 1].map(|bytes| Bytes::from(vec![9; bytes]));
        let requests = [
            peer_request::Body::Ping(Ping::default()),
            append(&[large.clone(), large.clone()]),
            append(&[small.clone(), large, limit.clone()]),
            append(&[limit]),
            append(&[small]),
        ];
        for step in [1, 7, 5000, usize::MAX] {
            let (mut outbox, mut expected) = (Outbox::default(), BytesMut::new());
            for (id, body) in (0..).zip(requests.clone()) {
                outbox.put(id, body.clone());
                let body = Some(body);
                frame::put(&mut expected, &PeerRequest { id, body });
            }
            let mut sent = Vec::<u8>::new();
            while outbox.has_remaining() {
                let mut slices = [IoSlice::new(&[]); 3];
                let filled = outbox.chunks_vectored(&mut slices);
                assert_eq!(slices[0].as_ptr(), outbox.chunk().as_ptr());
                let before = sent.len();
                sent.extend(slices[..filled].iter().flat_map(|it| it.iter()).take(step));
                outbox.advance(sent.len() - before);
            }
            assert!(sent[..] == expected[..], "{step} bytes at a time");
        }
    }

    #[test]
    fn a_large_entry_is_not_copied() {
        let entries = [Bytes::from(vec![9; 16 << 10])];
        let mut outbox = Outbox::default();
        outbox.put(1, append(&entries));
        outbox.advance(outbox.remaining() - entries[0].len());
        assert_eq!(outbox.chunk().as_ptr(), entries[0].as_ptr());
    }
}
