//! Computes the connection limit from the process's limit on open files. `RunningMember` asks for
//! it at the start. Thousands of connections must leave enough files for the log and the store,
//! because a member stops if it cannot open the next log segment.

use std::io;

use keystead_platform::{open_file_limit, raise_open_file_limit};

/// Files reserved for the member itself, as in etcd.
const OWN_FILES: u64 = 150;
/// Files reserved for the runtime of each shard, with some in reserve.
const SHARD_FILES: u64 = 8;

/// Raises the limit on open files as far as the system allows, as every Go program does. Returns
/// how many connections may be open.
///
/// # Errors
/// The limit is too low for a member.
pub fn connection_limit(shards: usize) -> io::Result<usize> {
    raise_open_file_limit();
    without_reserved(open_file_limit(), shards)
}

/// Subtracts the reserved files from `limit`. None means that there is no limit.
fn without_reserved(limit: Option<u64>, shards: usize) -> io::Result<usize> {
    let limit = limit.unwrap_or(u64::MAX);
    let own = OWN_FILES + SHARD_FILES * shards as u64;
    match limit.checked_sub(own) {
        None | Some(0) => Err(io::Error::other(format!(
            "the limit on open files is {limit}, and the member needs more than {own}; raise it with ulimit -n"
        ))),
        Some(connections) => Ok(usize::try_from(connections).unwrap_or(usize::MAX)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_enough_files_for_the_member() {
        assert_eq!(without_reserved(Some(1024), 2).expect("enough"), 858);
        assert!(without_reserved(None, 2).expect("enough") > 1 << 30);
        assert!(without_reserved(Some(166), 2).is_err());
    }
}
