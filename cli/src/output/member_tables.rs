//! The tables about members and snapshot files. The formats `simple` and `table` both print them.

use keystead_client::{Hash, Members, Status};
use keystead_server::offline::HashKv;
use keystead_server::snapshot::FileStatus;

use super::response::Health;
use crate::go_format::size;

/// Column names and rows. Each row has one cell per column.
pub(super) struct Table {
    pub(super) columns: &'static [&'static str],
    pub(super) rows: Vec<Vec<String>>,
}

pub(super) fn members(members: &Members) -> Table {
    let rows = members.members.iter().map(|member| {
        let started = if member.name.is_empty() {
            "unstarted"
        } else {
            "started"
        };
        vec![
            format!("{:x}", member.id),
            started.to_owned(),
            member.name.clone(),
            member.peer_urls.join(","),
            member.client_urls.join(","),
            member.is_learner.to_string(),
        ]
    });
    Table {
        columns: &[
            "ID",
            "Status",
            "Name",
            "Peer Addrs",
            "Client Addrs",
            "Is Learner",
        ],
        rows: rows.collect(),
    }
}

pub(super) fn health(endpoints: &[Health]) -> Table {
    let rows = endpoints.iter().map(|endpoint| {
        vec![
            endpoint.endpoint.clone(),
            endpoint.error.is_none().to_string(),
            keystead_duration::format(endpoint.took),
            endpoint.error.clone().unwrap_or_default(),
        ]
    });
    Table {
        columns: &["endpoint", "health", "took", "error"],
        rows: rows.collect(),
    }
}

pub(super) fn statuses(statuses: &[(String, Status)]) -> Table {
    let rows = statuses.iter().map(|(endpoint, status)| {
        let downgrade = status.downgrade.clone().unwrap_or_default();
        let bytes = |bytes: i64| size(bytes.max(0).unsigned_abs());
        vec![
            endpoint.clone(),
            format!("{:x}", status.header.member_id),
            status.version.clone(),
            status.storage_version.clone(),
            bytes(status.db_size_bytes),
            bytes(status.db_size_in_use_bytes),
            format!("{}%", percent_not_in_use(status)),
            bytes(status.db_size_quota_bytes),
            (status.leader == status.header.member_id).to_string(),
            status.is_learner.to_string(),
            status.raft_term.to_string(),
            status.raft_index.to_string(),
            status.raft_applied_index.to_string(),
            status.errors.join(", "),
            downgrade.target_version,
            downgrade.enabled.to_string(),
        ]
    });
    Table {
        columns: &[
            "endpoint",
            "ID",
            "version",
            "storage version",
            "db size",
            "in use",
            "percentage not in use",
            "quota",
            "is leader",
            "is learner",
            "raft term",
            "raft index",
            "raft applied index",
            "errors",
            "downgrade target version",
            "downgrade enabled",
        ],
        rows: rows.collect(),
    }
}

/// The part of the data file that a defragmentation would free. It is 0 if the server reports a
/// size of 0, for which etcdctl divides by zero.
fn percent_not_in_use(status: &Status) -> i64 {
    let in_use = status.db_size_in_use_bytes.saturating_mul(100);
    in_use
        .checked_div(status.db_size_bytes)
        .map_or(0, |percent| 100 - percent)
}

pub(super) fn hashes(hashes: &[(String, Hash)]) -> Table {
    let rows = hashes.iter().map(|(endpoint, hash)| {
        vec![
            endpoint.clone(),
            hash.hash.to_string(),
            hash.revision.to_string(),
        ]
    });
    Table {
        columns: &["endpoint", "hash", "hash_revision"],
        rows: rows.collect(),
    }
}

pub(super) fn file_status(status: &FileStatus) -> Table {
    let row = vec![
        format!("{:x}", status.hash),
        status.revision.to_string(),
        status.keys.to_string(),
        size(status.size_bytes),
        status.version.clone(),
    ];
    Table {
        columns: &["hash", "revision", "total keys", "total size", "version"],
        rows: vec![row],
    }
}

pub(super) fn file_hash(hash: &HashKv) -> Table {
    let row = vec![
        hash.hash.to_string(),
        hash.hash_revision.to_string(),
        hash.compact_revision.to_string(),
    ];
    Table {
        columns: &["hash", "hash revision", "compact revision"],
        rows: vec![row],
    }
}
