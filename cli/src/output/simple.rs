//! The output format `simple`: etcdctl's lines. On a terminal it adds colours and prints results
//! about members as tables.

use std::borrow::Cow;
use std::io::{self, Write};

use anstyle::{AnsiColor, Style};
use keystead_client::{
    Access, AddedMember, Alarm, AlarmKind, EventKind, KeyRange, KeyValue, OpResult, Role,
    TimeToLive, TxnResult,
};

use super::response::{Changes, Health, Response};
use super::{
    Printer, Written, backup, coordination, history, member_tables, registry, standby, table,
};
use crate::go_format::{hex, quote};
use crate::terminal::{Output, escape};

const KEY: Style = AnsiColor::Cyan.on_default();
const GOOD: Style = AnsiColor::Green.on_default();
const BAD: Style = AnsiColor::Red.on_default();

pub(super) fn write(
    out: &mut Output,
    printer: &Printer,
    response: &Response,
) -> io::Result<Written> {
    match response {
        Response::Put(put) => {
            status_line(out, printer, GOOD, "OK")?;
            key_values(out, printer, put.prev_kv.as_slice())?;
        }
        Response::Range(range) => key_values(out, printer, &range.kvs)?,
        Response::Delete(deleted) => {
            writeln!(out, "{}", deleted.deleted)?;
            key_values(out, printer, &deleted.prev_kvs)?;
        }
        Response::Txn(done) => txn(out, printer, done)?,
        Response::Watch(changes) => watch(out, printer, changes)?,
        Response::Granted(granted) => writeln!(
            out,
            "lease {:016x} granted with TTL({}s)",
            granted.lease,
            granted.ttl.as_secs()
        )?,
        Response::Revoked { lease, .. } => writeln!(out, "lease {lease:016x} revoked")?,
        Response::KeptAlive { lease, ttl, .. } => writeln!(
            out,
            "lease {lease:016x} keepalived with TTL({})",
            ttl.as_secs()
        )?,
        Response::TimeToLive { lease, keys } => time_to_live(out, lease, *keys)?,
        Response::Leases(leases) => {
            writeln!(out, "found {} leases", leases.leases.len())?;
            for lease in &leases.leases {
                writeln!(out, "{lease:016x}")?;
            }
        }
        Response::MemberAdded {
            added,
            name,
            peer_urls,
        } => member_added(out, added, name, peer_urls)?,
        Response::MemberChanged { id, done, members } => writeln!(
            out,
            "Member {id:16x} {done} cluster {:16x}",
            members.header.cluster_id
        )?,
        Response::Health(endpoints) => health(out, printer, endpoints)?,
        Response::Locks([]) | Response::Services([]) | Response::Marks([]) => {}
        Response::Service(service) if service.healthy.is_empty() && service.failing.is_empty() => {}
        Response::Members(_)
        | Response::Statuses(_)
        | Response::Hashes(_)
        | Response::FileStatus(_)
        | Response::FileHash(_)
        | Response::Locks(_)
        | Response::Marks(_)
        | Response::Service(_)
        | Response::Services(_)
            if printer.is_interactive() =>
        {
            return table::write(out, printer, response);
        }
        Response::Members(members) => lines(out, &member_tables::members(members))?,
        Response::Statuses(statuses) => lines(out, &member_tables::statuses(statuses))?,
        Response::Hashes(hashes) => lines(out, &member_tables::hashes(hashes))?,
        Response::FileStatus(status) => lines(out, &member_tables::file_status(status))?,
        Response::FileHash(hash) => lines(out, &member_tables::file_hash(hash))?,
        Response::Downgrade { name, cluster } => writeln!(
            out,
            "Downgrade {name} success, cluster version {}",
            cluster.version
        )?,
        Response::Locks(locks) => lines(out, &coordination::lock_rows(locks, printer.hex))?,
        Response::Backup(listing) => backup::lines(out, listing)?,
        Response::Certificates(all) => lines(out, &super::certificates::rows(all))?,
        Response::History(listing) => history::lines(out, listing, printer.hex)?,
        Response::Written { report, dry_run } => {
            history::written_lines(out, report, *dry_run, printer.hex)?
        }
        Response::Jobs(jobs) => coordination::jobs(out, printer, jobs)?,
        Response::Endpoints(endpoints) => registry::addresses(out, endpoints)?,
        Response::Service(service) => registry::lines(out, registry::entry_rows(service))?,
        Response::Marks(marks) => registry::lines(out, registry::mark_rows(marks, printer.hex))?,
        Response::Services(services) => registry::service_lines(out, services, printer.hex)?,
        Response::ClusterStatus(report) => super::status::lines(out, printer, report)?,
        Response::Standby(status) => standby::status_lines(out, status)?,
        Response::Promoted(promoted) => standby::promoted_lines(out, promoted)?,
        Response::Demoted(demoted) => standby::demoted_line(out, demoted)?,
        Response::Aborted(aborted) => standby::aborted_line(out, aborted)?,
        Response::Resumed(resumed) => standby::resumed_line(out, resumed)?,
        Response::LeaderMoved { from, to, .. } => {
            writeln!(out, "Leadership transferred from {from:x} to {to:x}")?
        }
        Response::AuthStatus(status) => {
            writeln!(out, "Authentication Status: {}", status.enabled)?;
            writeln!(out, "AuthRevision: {}", status.auth_revision)?;
        }
        Response::User { name, user } => {
            let roles: String = user.roles.iter().map(|role| format!(" {role}")).collect();
            writeln!(out, "User: {name}\nRoles:{roles}")?;
        }
        Response::Users(users) => names(out, &users.users)?,
        Response::Role { name, role: found } => role(out, name, found)?,
        Response::Roles(roles) => names(out, &roles.roles)?,
        Response::Done { message, .. } => writeln!(out, "{message}")?,
        Response::Alarms { alarms, .. } => {
            for alarm in *alarms {
                writeln!(out, "{}", alarm_text(alarm))?;
            }
        }
    }
    Ok(Written::Yes)
}

fn status_line(out: &mut Output, printer: &Printer, style: Style, text: &str) -> io::Result<()> {
    out.styled(printer.style(style), text.as_bytes())?;
    writeln!(out)
}

fn key_values(out: &mut Output, printer: &Printer, kvs: &[KeyValue]) -> io::Result<()> {
    let style = printer.style(KEY);
    for kv in kvs {
        if !printer.value_only {
            out.styled(style, &bytes(printer, &kv.key))?;
            writeln!(out)?;
        }
        out.write_all(&bytes(printer, &kv.value))?;
        writeln!(out)?;
    }
    Ok(())
}

fn bytes<'a>(printer: &Printer, bytes: &'a [u8]) -> Cow<'a, [u8]> {
    match printer.hex {
        true => hex(bytes).into_bytes().into(),
        false => bytes.into(),
    }
}

fn txn(out: &mut Output, printer: &Printer, done: &TxnResult) -> io::Result<()> {
    match done.succeeded {
        true => status_line(out, printer, GOOD, "SUCCESS")?,
        false => status_line(out, printer, BAD, "FAILURE")?,
    }
    for result in &done.results {
        writeln!(out)?;
        match result {
            OpResult::Range(range) => write(out, printer, &Response::Range(range))?,
            OpResult::Put(put) => write(out, printer, &Response::Put(put))?,
            OpResult::Delete(deleted) => write(out, printer, &Response::Delete(deleted))?,
            // A transaction that was parsed from etcdctl's format has no nested ones.
            OpResult::Txn(within) => write(out, printer, &Response::Txn(within))?,
        };
    }
    Ok(())
}

fn watch(out: &mut Output, printer: &Printer, changes: &Changes) -> io::Result<()> {
    for event in &changes.events {
        match event.kind {
            EventKind::Put => status_line(out, printer, GOOD, "PUT")?,
            EventKind::Delete => status_line(out, printer, BAD, "DELETE")?,
        }
        key_values(out, printer, event.prev_kv.as_slice())?;
        key_values(out, printer, std::slice::from_ref(&event.kv))?;
    }
    Ok(())
}

fn time_to_live(out: &mut impl Write, lease: &TimeToLive, keys: bool) -> io::Result<()> {
    let Some(remaining) = lease.remaining else {
        return writeln!(out, "lease {:016x} already expired", lease.lease);
    };
    write!(
        out,
        "lease {:016x} granted with TTL({}s), remaining({}s)",
        lease.lease,
        lease.granted.as_secs(),
        remaining.as_secs()
    )?;
    if keys {
        write!(out, ", attached keys([")?;
        out.write_all(&lease.keys.join(&b' '))?;
        write!(out, "])")?;
    }
    writeln!(out)
}

/// Prints the result and the environment variables with which to start the new member.
fn member_added(
    out: &mut impl Write,
    added: &AddedMember,
    name: &str,
    peer_urls: &str,
) -> io::Result<()> {
    let id = added.member.id;
    let learner = if added.member.is_learner {
        " as learner "
    } else {
        " "
    };
    writeln!(
        out,
        "Member {id:16x} added{learner}to cluster {:16x}\n",
        added.header.cluster_id
    )?;
    let named = added.members.iter().flat_map(|member| {
        let name = if member.id == id { name } else { &member.name };
        member
            .peer_urls
            .iter()
            .map(move |url| format!("{name}={url}"))
    });
    let cluster = named.collect::<Vec<_>>().join(",");
    writeln!(out, "ETCD_NAME={}", quote(name.as_bytes()))?;
    writeln!(out, "ETCD_INITIAL_CLUSTER={}", quote(cluster.as_bytes()))?;
    let peer_urls = quote(peer_urls.as_bytes());
    writeln!(out, "ETCD_INITIAL_ADVERTISE_PEER_URLS={peer_urls}")?;
    writeln!(out, "ETCD_INITIAL_CLUSTER_STATE=\"existing\"")
}

fn health(out: &mut Output, printer: &Printer, endpoints: &[Health]) -> io::Result<()> {
    for Health {
        endpoint,
        took,
        error,
    } in endpoints
    {
        match error {
            None => {
                write!(out, "{endpoint} is ")?;
                out.styled(printer.style(GOOD), b"healthy")?;
                let took = keystead_duration::format(*took);
                writeln!(out, ": successfully committed proposal: took = {took}")?;
            }
            Some(error) => anstream::eprintln!(
                "{} is {BAD}unhealthy{BAD:#}: failed to commit proposal: {}",
                escape(endpoint.as_bytes()),
                escape(error.as_bytes())
            ),
        }
    }
    Ok(())
}

fn names(out: &mut impl Write, names: &[String]) -> io::Result<()> {
    names.iter().try_for_each(|name| writeln!(out, "{name}"))
}

/// Prints the keys that a role may read and those that it may write. The role `root` has all
/// permissions without any grant.
fn role(out: &mut impl Write, name: &str, role: &Role) -> io::Result<()> {
    writeln!(out, "Role {name}")?;
    let everything = name == "root" && role.permissions.is_empty();
    for (title, other) in [("KV Read:", Access::Write), ("KV Write:", Access::Read)] {
        writeln!(out, "{title}")?;
        if everything {
            writeln!(out, "\t[, <open ended>")?;
        }
        for permission in role.permissions.iter().filter(|it| it.access != other) {
            out.write_all(b"\t")?;
            keys(out, &permission.keys)?;
        }
    }
    Ok(())
}

fn keys(out: &mut impl Write, keys: &KeyRange) -> io::Result<()> {
    let KeyRange { key, end } = keys;
    if keys.is_single() {
        return out.write_all(&[key, &b"\n"[..]].concat());
    }
    let range = match &end[..] {
        [0] => [b"[", &key[..], b", <open ended>"].concat(),
        end => [b"[", &key[..], b", ", end, b")"].concat(),
    };
    out.write_all(&range)?;
    if !key.is_empty() && *keys == KeyRange::prefix(key.clone()) {
        out.write_all(&[b" (prefix ", &key[..], b")"].concat())?;
    }
    writeln!(out)
}

fn lines(out: &mut impl Write, table: &member_tables::Table) -> io::Result<()> {
    for row in &table.rows {
        writeln!(out, "{}", row.join(", "))?;
    }
    Ok(())
}

/// Formats an alarm as Go prints the message.
fn alarm_text(alarm: &Alarm) -> String {
    format!(
        "memberID:{} alarm:{} ",
        alarm.member_id,
        alarm_name(alarm.kind)
    )
}

/// Returns etcd's name of an alarm.
pub(super) fn alarm_name(kind: AlarmKind) -> &'static str {
    match kind {
        AlarmKind::NoSpace => "NOSPACE",
        AlarmKind::Corrupt => "CORRUPT",
        _ => "UNKNOWN",
    }
}
