//! The output format `fields`: one line per field, with quoted strings. Like etcdctl, it does not
//! support all results.

use std::io::{self, Write};

use keystead_client::{Access, Event, EventKind, Header, KeyValue, OpResult};

use super::response::Response;
use super::{Printer, Written, simple};
use crate::go_format::quote;

pub(super) fn write(
    out: &mut impl Write,
    printer: &Printer,
    response: &Response,
) -> io::Result<Written> {
    let hex = printer.hex;
    match response {
        Response::Put(put) => {
            header(out, hex, &put.header)?;
            key_values(out, hex, "Prev", put.prev_kv.as_slice())?;
        }
        Response::Range(range) => {
            header(out, hex, &range.header)?;
            key_values(out, hex, "", &range.kvs)?;
            writeln!(out, "\"More\" : {}", range.more)?;
            writeln!(out, "\"Count\" : {}", range.count)?;
        }
        Response::Delete(deleted) => {
            header(out, hex, &deleted.header)?;
            writeln!(out, "\"Deleted\" : {}", deleted.deleted)?;
            key_values(out, hex, "Prev", &deleted.prev_kvs)?;
        }
        Response::Txn(txn) => {
            header(out, hex, &txn.header)?;
            writeln!(out, "\"Succeeded\" : {}", txn.succeeded)?;
            for result in &txn.results {
                match result {
                    OpResult::Range(range) => write(out, printer, &Response::Range(range))?,
                    OpResult::Put(put) => write(out, printer, &Response::Put(put))?,
                    OpResult::Delete(deleted) => write(out, printer, &Response::Delete(deleted))?,
                    // A transaction that was parsed from etcdctl's format has no nested ones.
                    OpResult::Txn(within) => write(out, printer, &Response::Txn(within))?,
                };
            }
        }
        Response::Watch(changes) => {
            header(out, hex, &changes.header)?;
            changes
                .events
                .iter()
                .try_for_each(|change| event(out, hex, change))?;
        }
        Response::Granted(granted) => {
            header(out, hex, &granted.header)?;
            lease(out, hex, "ID", granted.lease)?;
            writeln!(out, "\"TTL\" : {}", granted.ttl.as_secs())?;
        }
        Response::Revoked { header: of, .. } | Response::Done { header: of, .. } => {
            header(out, hex, of)?
        }
        Response::KeptAlive {
            lease: id,
            ttl,
            header: of,
        } => {
            header(out, hex, of)?;
            lease(out, hex, "ID", *id)?;
            writeln!(out, "\"TTL\" : {}", ttl.as_secs())?;
        }
        Response::TimeToLive { lease: of, .. } => {
            header(out, hex, &of.header)?;
            lease(out, hex, "ID", of.lease)?;
            let ttl = of.remaining.map_or(-1, |ttl| ttl.as_secs() as i64);
            writeln!(out, "\"TTL\" : {ttl}")?;
            writeln!(out, "\"GrantedTTL\" : {}", of.granted.as_secs())?;
            for key in &of.keys {
                writeln!(out, "\"Key\" : {}", quote(key))?;
            }
        }
        Response::Leases(leases) => {
            header(out, hex, &leases.header)?;
            for id in &leases.leases {
                lease(out, hex, "ID", *id)?;
            }
        }
        Response::Members(members) => {
            header(out, hex, &members.header)?;
            for member in &members.members {
                id(out, hex, "ID", member.id)?;
                text(out, "Name", &member.name)?;
                for url in &member.peer_urls {
                    text(out, "PeerURL", url)?;
                }
                for url in &member.client_urls {
                    text(out, "ClientURL", url)?;
                }
                writeln!(out, "\"IsLearner\" : {}\n", member.is_learner)?;
            }
        }
        Response::Health(endpoints) => {
            for endpoint in *endpoints {
                text(out, "Endpoint", &endpoint.endpoint)?;
                writeln!(out, "\"Health\" : {}", endpoint.error.is_none())?;
                writeln!(
                    out,
                    "\"Took\" : {}",
                    keystead_duration::format(endpoint.took)
                )?;
                let error = endpoint.error.as_deref().unwrap_or_default();
                writeln!(out, "\"Error\" : {error}\n")?;
            }
        }
        Response::Statuses(statuses) => {
            for (endpoint, status) in *statuses {
                header(out, hex, &status.header)?;
                text(out, "Version", &status.version)?;
                text(out, "StorageVersion", &status.storage_version)?;
                writeln!(out, "\"DBSize\" : {}", status.db_size_bytes)?;
                writeln!(out, "\"DBSizeInUse\" : {}", status.db_size_in_use_bytes)?;
                writeln!(out, "\"DBSizeQuota\" : {}", status.db_size_quota_bytes)?;
                writeln!(out, "\"Leader\" : {}", status.leader)?;
                writeln!(out, "\"IsLearner\" : {}", status.is_learner)?;
                writeln!(out, "\"RaftIndex\" : {}", status.raft_index)?;
                writeln!(out, "\"RaftAppliedIndex\" : {}", status.raft_applied_index)?;
                writeln!(out, "\"Errors\" : [{}]", status.errors.join(" "))?;
                text(out, "Endpoint", endpoint)?;
                let downgrade = status.downgrade.clone().unwrap_or_default();
                text(out, "DowngradeTargetVersion", &downgrade.target_version)?;
                writeln!(out, "\"DowngradeEnabled\" : {}\n", downgrade.enabled)?;
            }
        }
        Response::Hashes(hashes) => {
            for (endpoint, hash) in *hashes {
                header(out, hex, &hash.header)?;
                text(out, "Endpoint", endpoint)?;
                writeln!(out, "\"Hash\" : {}", hash.hash)?;
                writeln!(out, "\"HashRevision\" : {}\n", hash.revision)?;
            }
        }
        Response::FileStatus(status) => {
            writeln!(out, "\"Hash\" : {}", status.hash)?;
            writeln!(out, "\"Revision\" : {}", status.revision)?;
            writeln!(out, "\"Keys\" : {}", status.keys)?;
            writeln!(out, "\"Size\" : {}", status.size_bytes)?;
            writeln!(out, "\"Version\" : {}", status.version)?;
        }
        Response::FileHash(hash) => {
            writeln!(out, "\"Hash\" : {}", hash.hash)?;
            writeln!(out, "\"Hash revision\" : {}", hash.hash_revision)?;
            writeln!(out, "\"Compact revision\" : {}", hash.compact_revision)?;
        }
        Response::Alarms { header: of, alarms } => {
            if let Some(of) = of {
                header(out, hex, of)?;
            }
            for alarm in *alarms {
                id(out, hex, "MemberID", alarm.member_id)?;
                writeln!(out, "\"AlarmType\" : {}\n", simple::alarm_name(alarm.kind))?;
            }
        }
        Response::Role { role, .. } => {
            header(out, hex, &role.header)?;
            for permission in &role.permissions {
                let access = match permission.access {
                    Access::Write => "WRITE",
                    Access::ReadWrite => "READWRITE",
                    _ => "READ",
                };
                writeln!(out, "\"PermType\" :  {access}")?;
                writeln!(out, "\"Key\" : {}", quote(&permission.keys.key))?;
                writeln!(out, "\"RangeEnd\" : {}", quote(&permission.keys.end))?;
            }
        }
        Response::Roles(roles) => {
            header(out, hex, &roles.header)?;
            let names = roles.roles.iter();
            let names: String = names
                .map(|name| format!(" {}", quote(name.as_bytes())))
                .collect();
            writeln!(out, "\"Roles\" :{names}")?;
        }
        Response::AuthStatus(_)
        | Response::User { .. }
        | Response::Users(_)
        | Response::MemberAdded { .. }
        | Response::MemberChanged { .. }
        | Response::LeaderMoved { .. }
        | Response::Downgrade { .. }
        | Response::Locks(_)
        | Response::Backup(_)
        | Response::Certificates(_)
        | Response::History(_)
        | Response::Written { .. }
        | Response::Jobs(_)
        | Response::Endpoints(_)
        | Response::ClusterStatus(_)
        | Response::Standby(_)
        | Response::Promoted(_)
        | Response::Demoted(_)
        | Response::Aborted(_)
        | Response::Resumed(_)
        | Response::Marks(_)
        | Response::Service(_)
        | Response::Services(_) => {
            return Ok(Written::Unsupported);
        }
    }
    Ok(Written::Yes)
}

fn header(out: &mut impl Write, hex: bool, header: &Header) -> io::Result<()> {
    id(out, hex, "ClusterID", header.cluster_id)?;
    id(out, hex, "MemberID", header.member_id)?;
    if header.revision > 0 {
        writeln!(out, "\"Revision\" : {}", header.revision)?;
    }
    writeln!(out, "\"RaftTerm\" : {}", header.raft_term)
}

fn id(out: &mut impl Write, hex: bool, name: &str, id: u64) -> io::Result<()> {
    match hex {
        true => writeln!(out, "\"{name}\" : {id:x}"),
        false => writeln!(out, "\"{name}\" : {id}"),
    }
}

fn lease(out: &mut impl Write, hex: bool, name: &str, lease: i64) -> io::Result<()> {
    match hex {
        true => writeln!(out, "\"{name}\" : {lease:016x}"),
        false => writeln!(out, "\"{name}\" : {lease}"),
    }
}

fn text(out: &mut impl Write, name: &str, text: &str) -> io::Result<()> {
    writeln!(out, "\"{name}\" : {}", quote(text.as_bytes()))
}

fn key_values(out: &mut impl Write, hex: bool, prefix: &str, kvs: &[KeyValue]) -> io::Result<()> {
    for kv in kvs {
        writeln!(out, "\"{prefix}Key\" : {}", quote(&kv.key))?;
        writeln!(out, "\"{prefix}CreateRevision\" : {}", kv.create_revision)?;
        writeln!(out, "\"{prefix}ModRevision\" : {}", kv.mod_revision)?;
        writeln!(out, "\"{prefix}Version\" : {}", kv.version)?;
        writeln!(out, "\"{prefix}Value\" : {}", quote(&kv.value))?;
        lease(out, hex, &format!("{prefix}Lease"), kv.lease)?;
    }
    Ok(())
}

fn event(out: &mut impl Write, hex: bool, event: &Event) -> io::Result<()> {
    let kind = match event.kind {
        EventKind::Put => "PUT",
        EventKind::Delete => "DELETE",
    };
    writeln!(out, "\"Type\" : {kind}")?;
    key_values(out, hex, "Prev", event.prev_kv.as_slice())?;
    key_values(out, hex, "", std::slice::from_ref(&event.kv))
}
