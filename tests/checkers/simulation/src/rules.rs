//! The safety rules. They are checked on every event that members and clients report:
//!
//! | rule | checked by |
//! |---|---|
//! | at most one leader per term | [`Facts::check_leader`] |
//! | a leader has all entries that were committed in earlier terms | `Facts::check_complete` |
//! | logs that agree on an entry agree on all entries before it | [`Facts::compare_logs`] |
//! | every member applies the same entry at an index, with the same effects | [`Facts::check_applied`] |
//! | an applied entry is on the disks of a majority of the voters | `Facts::check_quorum` |
//! | membership changes happen one at a time | `Facts::check_membership`, [`Facts::check_status`] |
//! | term, committed index and applied index never decrease | [`Facts::check_status`], [`Facts::check_applied`] |
//! | durable votes and entries survive a crash | [`Facts::started`](crate::world) |
//! | an installed snapshot equals the store of other members | [`Facts::check_snapshot`] |
//! | each store agrees with its manifest | [`Facts::check_manifest`] |
//! | the log stays within its limit, whatever its readers do | [`Facts::check_log_size`] |
//! | a linearizable read sees all writes that were acknowledged before it | `load::read` |
//! | every acknowledged write is in the history at its revision | [`Facts::check_acked`] |
//! | each write is applied once | `Facts::check_once` |
//! | a write whose caller has left reaches no later leader | `Facts::check_not_abandoned` |
//! | a failed write is applied only if its error leaves the outcome open | [`Facts::check_acked`] |
//! | no lease ends early, and none is renewed after its end | [`leases`](crate::leases) |
//! | no member stops without a fault, and no task panics | `run::restart_halted`, `run::step` |
//! | after all faults: one leader, writes through every member, equal stores | `run::has_recovered` |
//! | a majority that can talk serves while the fault lasts | [`lasting_fault`](crate::lasting_fault) |
//! | a healthy majority serves beside a sick member, and slow disks keep their leader | [`sick_member`](crate::sick_member) |
//! | slow links, disks and lookups delay a majority and never stop it | [`slowness`](crate::slowness) |
//! | a healthy majority serves under two faults, within a bounded time and number of terms | [`fault_pairs`](crate::fault_pairs) |
//! | only a member on an older copy of its data stops for that reason | `run::end_older_copies` |

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use keystead_mvcc::Row;
use keystead_proto::etcdserverpb::Member;
use keystead_proto::mvccpb::KeyValue;
use keystead_raft::simulation::Inspector;
use keystead_state::{Applied, Reader};
use prost::Message as _;

use crate::plan::Plan;
use crate::world::Facts;

/// The events that later checks need.
#[derive(Default)]
pub struct History {
    acked: Vec<Ack>,
    entries: BTreeMap<u64, Entry>,
    /// The last row of each revision.
    rows: BTreeMap<i64, Bytes>,
    /// The revision of each write, by the write's number.
    writes: BTreeMap<u64, i64>,
    /// The numbers of the writes whose errors say that they were not applied.
    pub refused: Vec<u64>,
    /// The writes whose callers have left, by number, with the term of their member at that time.
    abandoned: BTreeMap<u64, u64>,
    /// The member that led each term.
    pub leaders: BTreeMap<u64, u64>,
    /// The largest size that any store has had.
    pub store_bytes: u64,
    /// The last applied index and the membership after it.
    members: Option<(u64, Roles)>,
}

impl History {
    /// The revisions of the applied writes, in the order of their numbers, from `number` on.
    pub fn revisions_from(&self, number: u64) -> impl Iterator<Item = i64> {
        self.writes.range(number..).map(|(_, revision)| *revision)
    }
}

/// Members by id, and whether each is a learner.
type Roles = BTreeMap<u64, bool>;

struct Entry {
    term: u64,
    digest: u64,
}

struct Ack {
    revision: i64,
    key: Bytes,
    value: Bytes,
}

impl Facts {
    /// A member reports that it leads.
    pub fn check_leader(&mut self, at: usize, term: u64) {
        let leaders = &mut self.history.leaders;
        let is_new = !leaders.contains_key(&term);
        let known = *leaders.entry(term).or_insert(Plan::id(at));
        self.coverage.leaders = leaders.len() as u64;
        if known != Plan::id(at) {
            self.violated(format!(
                "two leaders in term {term}: m{} and m{at}",
                Plan::at(known)
            ));
        }
        if is_new {
            self.check_complete(at, term);
        }
    }

    /// Checks that a new leader has the last entry of an earlier term that any member applied. Then
    /// it has all entries before, too.
    fn check_complete(&mut self, at: usize, term: u64) {
        let mut entries = self.history.entries.iter().rev();
        let Some((&index, before)) = entries.find(|(_, entry)| entry.term < term) else {
            return;
        };
        let before = before.term;
        let Some(running) = &self.hosts[at].running else {
            return;
        };
        // Only applied entries are purged.
        let is_purged = running.inspector.purged_upto() >= Some(index);
        let has = running.inspector.id(index).map(|id| id.term);
        if !is_purged && has != Some(before) {
            self.violated(format!(
                "m{at} leads in term {term} without the applied entry {index} of term {before}; its entry there has the term {has:?}"
            ));
        }
    }

    /// A member reports an applied entry. `digest` is a hash of its effects.
    pub fn check_applied(
        &mut self,
        at: usize,
        (term, index): (u64, u64),
        applied: &Applied,
        digest: u64,
    ) {
        self.note(|| format!("m{at} applies {index} of term {term}: {digest:016x}"));
        let before = self.hosts[at].applied.replace(index);
        if before >= Some(index) {
            self.violated(format!("m{at} applied {index} after {before:?}"));
        }
        self.record_reached(at);
        match self.history.entries.get(&index) {
            Some(known) if (known.term, known.digest) != (term, digest) => {
                let known = known.term;
                self.violated(format!(
                    "m{at} applied {index} of term {term}; on another member the entry has term {known} or other effects"
                ));
            }
            Some(_) => {}
            None => {
                self.history.entries.insert(index, Entry { term, digest });
                for row in applied.sealed.rows.iter() {
                    if let Some(number) = write_number(&row) {
                        self.check_once(number, row.revision.main);
                        self.check_not_abandoned(number, term);
                    }
                    let revision = row.revision.main;
                    self.history.rows.insert(revision, row.payload.clone());
                }
                self.check_quorum(at, term, index);
                self.check_membership(at, index);
                self.check_leases(term, &applied.lease_changes);
                self.coverage.compactions += u64::from(applied.compacted.is_some());
            }
        }
    }

    /// A follower that applies entries while it listens only at its new port was reached there.
    fn record_reached(&mut self, at: usize) {
        let follows = self
            .member(at)
            .is_some_and(|(consensus, _)| !consensus.status().is_leader);
        let host = &mut self.hosts[at];
        if follows
            && host.only_port.is_some()
            && !std::mem::replace(&mut host.reached_at_only_port, true)
        {
            self.coverage.members_reached_elsewhere += 1;
        }
    }

    /// Checks that a write in an entry of `term` still had its caller when that term began.
    fn check_not_abandoned(&mut self, number: u64, term: u64) {
        if let Some(left_in) = self.history.abandoned.get(&number).filter(|it| **it < term) {
            self.violated(format!(
                "write {number} was proposed in term {term}, although its caller had left in term {left_in}"
            ));
        }
    }

    /// Checks that no write was applied twice.
    fn check_once(&mut self, number: u64, revision: i64) {
        if let Some(before) = self.history.writes.insert(number, revision) {
            self.violated(format!(
                "write {number} was applied at revision {before} and again at {revision}"
            ));
        }
    }

    /// Checks that a newly applied entry is on the disks of a majority: of the applied voters, or
    /// of the newer set that is already in force.
    fn check_quorum(&mut self, at: usize, term: u64, index: u64) {
        let Some((consensus, reader)) = self.member(at) else {
            return;
        };
        let has = |id: &u64| {
            let Some(host) = self.hosts.get(Plan::at(*id)) else {
                return false;
            };
            match &host.running {
                Some(running) if running.inspector.found().is_some() => {
                    running.inspector.has(term, index)
                }
                _ => host.durable.has(term, index),
            }
        };
        let held =
            |voters: &BTreeSet<u64>| voters.iter().filter(|id| has(id)).count() > voters.len() / 2;
        let in_force = voters(&consensus.members());
        let applied = voters(&reader.members());
        if !held(&in_force) && !held(&applied) {
            self.violated(format!(
                "m{at} applied {index} of term {term}, which is not on the disks of a majority of {in_force:x?} or {applied:x?}"
            ));
        }
    }

    /// Checks that one entry adds, removes or promotes at most one member.
    fn check_membership(&mut self, at: usize, index: u64) {
        let Some((_, reader)) = self.member(at) else {
            // The member is still starting, so its membership after this entry is unknown.
            self.history.members = None;
            return;
        };
        let members = reader.members().into_iter();
        let now: Roles = members.map(|it| (it.id, it.is_learner)).collect();
        if let Some((before, then)) = self.history.members.replace((index, now.clone()))
            && before + 1 == index
        {
            let changed = |one: &Roles, other: &Roles| {
                let differs = one.iter().filter(|(id, role)| other.get(id) != Some(role));
                differs.map(|(id, _)| *id).collect::<BTreeSet<u64>>()
            };
            let changed: BTreeSet<u64> = &changed(&now, &then) | &changed(&then, &now);
            if changed.len() > 1 {
                self.violated(format!(
                    "entry {index} changed more than one member: {then:x?} became {now:x?}"
                ));
            }
        }
    }

    /// A member has installed a snapshot. Checks that its store equals those of other members at
    /// the same revision.
    pub fn check_snapshot(&mut self, at: usize, index: u64, reader: &Reader) {
        self.note(|| format!("m{at} has installed a snapshot up to {index}"));
        self.hosts[at].applied = Some(index);
        self.coverage.snapshots_installed += 1;
        let Ok(own) = reader.store().hash_kv(0) else {
            return self.violated(format!("m{at} can't hash its store after a snapshot"));
        };
        let others = self.up().into_iter().filter(|other| *other != at);
        let mut differs = None;
        let mut compared = 0;
        for other in others {
            let store = self.member(other).map(|(_, reader)| reader.store());
            // A member that is behind or has compacted further can't compute this hash.
            let Some(Ok(theirs)) = store.map(|store| store.hash_kv(own.hash_revision)) else {
                continue;
            };
            if theirs.compact_revision == own.compact_revision {
                compared += 1;
                differs = (theirs.hash != own.hash).then_some(other).or(differs);
            }
        }
        self.coverage.snapshots_compared += compared;
        if let Some(other) = differs {
            let revision = own.hash_revision;
            self.violated(format!(
                "after a snapshot, the stores of m{at} and m{other} differ at revision {revision}"
            ));
        }
    }

    /// Records an acknowledged write.
    pub fn record_ack(&mut self, at: usize, revision: i64, key: Bytes, value: Bytes) {
        self.note(|| format!("m{at} acknowledges a write at revision {revision}"));
        self.acked_revision = self.acked_revision.max(revision);
        self.coverage.writes += 1;
        let status = self.member(at).map(|(consensus, _)| consensus.status());
        if status.is_some_and(|status| !status.is_leader) {
            self.coverage.writes_through_followers += 1;
        }
        self.history.acked.push(Ack {
            revision,
            key,
            value,
        });
    }

    /// Records that the caller of a write has stopped waiting.
    pub fn record_abandoned(&mut self, at: usize, number: u64) {
        self.note(|| format!("the caller of write {number} leaves m{at}"));
        let term = self.member(at).map_or(u64::MAX, |it| it.0.status().term);
        self.history.abandoned.insert(number, term);
        self.coverage.writes_abandoned += 1;
    }

    /// Checks that a member's term and committed index do not decrease. For a leader that has
    /// applied all entries of earlier terms, also checks that the voters in force differ from the
    /// applied ones by at most one change.
    pub fn check_status(&mut self, at: usize) {
        let Some((consensus, reader)) = self.member(at) else {
            return;
        };
        let status = consensus.status();
        let (in_force, applied) = (voters(&consensus.members()), voters(&reader.members()));
        let host = &mut self.hosts[at];
        let before = (host.term, host.committed);
        (host.term, host.committed) = (status.term, status.committed_index);
        let settled = host
            .running
            .as_ref()
            .is_some_and(|it| it.inspector.applied().0 == status.term);
        if status.term < before.0 || status.committed_index < before.1 {
            self.violated(format!(
                "the term or committed index of m{at} decreased: {before:?}, then {status:?}"
            ));
        }
        if status.is_leader {
            self.check_leader(at, status.term);
            if settled && (&in_force ^ &applied).len() > 1 {
                self.violated(format!(
                    "m{at} leads with the voters {in_force:x?}, more than one change away from the applied ones, {applied:x?}"
                ));
            }
        }
    }

    /// Recomputes the sums of a member's manifest. A mistake in them would take all members out.
    pub fn check_manifest(&mut self, at: usize) {
        let scrubbed = self.member(at).map(|(_, it)| it.store().scrub());
        if let Some(Err(error)) = scrubbed {
            self.violated(format!("the store of m{at} fails its scrub: {error}"));
        }
    }

    /// Checks that no follower, learner or feed makes a member retain too much of its log.
    pub fn check_log_size(&mut self, at: usize) {
        let (Some((consensus, reader)), Some(running)) = (self.member(at), &self.hosts[at].running)
        else {
            return;
        };
        // Only a leader limits the writes between two flushes. A follower that catches up gets them
        // all at once.
        let is_leader = consensus.status().is_leader;
        let log_bytes = running.inspector.log_bytes();
        let store_bytes = reader.store().sizes().in_use_bytes;
        self.history.store_bytes = self.history.store_bytes.max(store_bytes);
        let limit_bytes = self.plan.log_limit_bytes(self.history.store_bytes);
        if is_leader && log_bytes > limit_bytes {
            self.violated(format!(
                "the log of m{at} has {log_bytes} bytes, but its limit is {limit_bytes}"
            ));
        }
    }

    /// Checks that logs which agree on an entry agree on all entries before it.
    pub fn compare_logs(&mut self) {
        let up = self.up();
        let mut differs = None;
        for (nth, one) in up.iter().enumerate() {
            for other in &up[nth + 1..] {
                let inspector = |at: usize| self.hosts[at].running.as_ref().map(|it| &it.inspector);
                let (Some(one_in), Some(other_in)) = (inspector(*one), inspector(*other)) else {
                    continue;
                };
                differs =
                    differs.or(conflicting_index(one_in, other_in).map(|at| (*one, *other, at)));
            }
        }
        if let Some((one, other, index)) = differs {
            self.violated(format!(
                "the logs of m{one} and m{other} differ at {index}, but agree on a later entry"
            ));
        }
    }

    /// Checks that every acknowledged write is the one that was applied at its revision, and that
    /// no refused one was applied.
    pub fn check_acked(&mut self) {
        let mut wrong = Vec::new();
        for ack in &self.history.acked {
            let row = self.history.rows.get(&ack.revision).cloned();
            let row = KeyValue::decode(row.unwrap_or_default()).unwrap_or_default();
            if (&row.key, &row.value) != (&ack.key, &ack.value) {
                wrong.push(format!(
                    "a write of {:?} was acknowledged at revision {}, which is a write of {:?}",
                    ack.key, ack.revision, row.key
                ));
            }
        }
        for number in &self.history.refused {
            if let Some(revision) = self.history.writes.get(number) {
                wrong.push(format!(
                    "write {number} was refused, but applied at revision {revision}"
                ));
            }
        }
        wrong.into_iter().for_each(|what| self.violated(what));
    }
}

/// The value of a write is its unique number.
fn write_number(row: &Row) -> Option<u64> {
    let written = KeyValue::decode(row.payload.clone()).ok();
    let value = written.filter(|_| !row.tombstone)?.value;
    std::str::from_utf8(&value).ok()?.parse().ok()
}

fn voters(members: &[Member]) -> BTreeSet<u64> {
    let voters = members.iter().filter(|member| !member.is_learner);
    voters.map(|member| member.id).collect()
}

/// The highest index at which the logs differ although they agree on a later entry.
fn conflicting_index(one: &Inspector, other: &Inspector) -> Option<u64> {
    let last = one.last()?.index.min(other.last()?.index);
    let mut agreed = false;
    // Older entries are purged, or were compared when they were new.
    for index in (last.saturating_sub(200)..=last).rev() {
        let (Some(here), Some(there)) = (one.id(index), other.id(index)) else {
            return None;
        };
        if here.term == there.term {
            agreed = true;
        } else if agreed {
            return Some(index);
        }
    }
    None
}
