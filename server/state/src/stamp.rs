//! Encodes the time and the author of a record as the stamp of its rows, and decodes it for
//! clients.
//!
//! ```text
//! address length 5 bits, cause 3 bits | milliseconds since 1970: 6 | IP address and port: 0, 6 or 18 | the user's name
//! ```
//!
//! The service adds the client's address to the record, and the leader adds the time; nothing is
//! ordered by that time. `raft/src/peers/agreement.rs` removes the address if the cluster's format
//! lacks authors. Apply stores both in each row as a stamp, so compaction, defragmentation and
//! snapshots between members need no special handling. Hashes exclude it. A history query finds its
//! revisions in the index (`mvcc/src/reading/versions.rs`), and maps a time to a revision by binary
//! search over the rows.

use std::net::{IpAddr, SocketAddr};

use keystead_mvcc::Stamp;
use keystead_proto::history::{Author, Cause};
use keystead_proto::internal::{self, Record, RecordKind};

const CAUSE_BITS: u8 = 3;
const TIME_BYTES: usize = 6;
const MAX_ADDRESS_BYTES: usize = 18;

/// The author for the record of a client at `address`. The leader adds the time.
pub fn from_address(address: Option<SocketAddr>) -> internal::Author {
    let encode = |address: SocketAddr| {
        let port = address.port().to_be_bytes();
        match address.ip().to_canonical() {
            IpAddr::V4(ip) => [&ip.octets()[..], &port].concat(),
            IpAddr::V6(ip) => [&ip.octets()[..], &port].concat(),
        }
    };
    internal::Author {
        time_ms: 0,
        address: address.map(encode).unwrap_or_default().into(),
    }
}

/// The stamp for the rows of a record. Empty if the record has no author. A very long name is cut.
pub(crate) fn of(record: &Record) -> Stamp {
    let Some(author) = &record.author else {
        return Stamp::default();
    };
    let cause = match record.kind() {
        RecordKind::LeaseRevoke if record.own => Cause::LeaseExpired,
        RecordKind::LeaseRevoke => Cause::LeaseRevoked,
        RecordKind::Follow => Cause::Load,
        _ => Cause::Request,
    };
    let address = &author.address[..author.address.len().min(MAX_ADDRESS_BYTES)];
    let head = [(address.len() as u8) << CAUSE_BITS | cause as u8];
    let time = author.time_ms.max(0).to_be_bytes();
    let time = &time[time.len() - TIME_BYTES..];
    let (mut bytes, mut length) = ([0; Stamp::MAX_BYTES], 0);
    for part in [&head[..], time, address, record.user.as_bytes()] {
        let part = &part[..part.len().min(Stamp::MAX_BYTES - length)];
        bytes[length..length + part.len()].copy_from_slice(part);
        length += part.len();
    }
    Stamp::new(&bytes[..length])
}

/// Decodes a stamp. `None` if it is empty or malformed.
pub(crate) fn author(stamp: &[u8]) -> Option<Author> {
    let (head, rest) = stamp.split_first()?;
    let (time, rest) = rest.split_first_chunk::<TIME_BYTES>()?;
    let (address, user) = rest.split_at_checked(usize::from(head >> CAUSE_BITS))?;
    Some(Author {
        time_ms: time.iter().fold(0, |ms, byte| ms << 8 | i64::from(*byte)),
        cause: i32::from(head & ((1 << CAUSE_BITS) - 1)),
        user: String::from_utf8_lossy(user).into_owned(),
        address: socket_address(address).map_or_else(String::new, |it| it.to_string()),
    })
}

fn socket_address(bytes: &[u8]) -> Option<SocketAddr> {
    let (ip, port) = bytes.split_last_chunk()?;
    let ip = match <[u8; 4]>::try_from(ip) {
        Ok(v4) => IpAddr::from(v4),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(ip).ok()?),
    };
    Some(SocketAddr::new(ip, u16::from_be_bytes(*port)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIME_MS: i64 = 0x0102_0304_0506;

    fn revocation(user: &str, address: &str) -> Record {
        Record {
            kind: RecordKind::LeaseRevoke.into(),
            user: user.to_owned(),
            author: Some(internal::Author {
                time_ms: TIME_MS,
                ..from_address(address.parse().ok())
            }),
            ..Record::default()
        }
    }

    #[test]
    fn a_stamp_has_the_documented_bytes() {
        let stamp = of(&revocation("ann", "10.0.0.7:258"));
        assert_eq!(
            &stamp[..],
            b"\x31\x01\x02\x03\x04\x05\x06\x0a\0\0\x07\x01\x02ann"
        );
    }

    #[test]
    fn a_stamp_decodes_to_the_author_of_its_record() {
        for (user, address, shown) in [
            ("", "", ""),
            ("jörg", "10.0.0.7:4000", "10.0.0.7:4000"),
            ("ann", "[::ffff:10.0.0.7]:1", "10.0.0.7:1"),
            ("system:serviceaccount:a:b", "[fe80::1]:80", "[fe80::1]:80"),
        ] {
            let expected = Author {
                time_ms: TIME_MS,
                cause: Cause::LeaseRevoked.into(),
                user: user.to_owned(),
                address: shown.to_owned(),
            };
            assert_eq!(author(&of(&revocation(user, address))), Some(expected));
        }
        let long = author(&of(&revocation(&"n".repeat(500), "[::1]:1")));
        assert_eq!(long.map(|it| it.user.len()), Some(230));
        assert_eq!(author(&of(&Record::default())), None);
    }
}
