//! A member that is half alive, and the rules for it. Each run has the last of these cases and one
//! other, in a cluster without other faults:
//!
//! | case | rule |
//! |---|---|
//! | the leader's disk hangs, or is very slow | writes do not wait for it, another member leads, all others serve, and the sick one reports its disk |
//! | all disks are slow | the leader stays and serves, and no member reports its disk |
//! | then the disk of a follower or learner hangs, or is very slow, and a feed may stall | the leader serves, and its log stays within its limit |
//! | a member starts on an older copy of its data | it stops, and all others serve |
//! | the disk of any member is full | it withdraws, all others serve without an alarm, and it returns with the space |

use std::ops::RangeInclusive;
use std::path::Path;
use std::{fs, io, mem};

use keystead_raft::Disk::Log;

use crate::disk::HEALTHY_SYNC_MS;
use crate::faults::crash;
use crate::scenario::{SERVICE_MS, Scenario};
use crate::world::{Command, Facts};

pub const HANGING_SYNC_MS: RangeInclusive<u64> = 3_600_000..=3_600_000;
pub const SLOW_SYNC_MS: RangeInclusive<u64> = 1_200..=1_500;
/// A follower still acknowledges entries, but fewer than the leader writes.
pub const CRAWLING_SYNC_MS: RangeInclusive<u64> = 4_000..=4_500;
/// From the first write that meets the sick disk to the election of another leader.
const TRANSFER_MS: u64 = 2_000;
/// The time in which a member flushes an entry and tells the others.
const REPORT_MS: u64 = 1_500;
/// The time in which a member on an older copy must stop.
const STOP_MS: u64 = 3_000;
/// Usually more than the segments that a log has prepared or can reuse.
pub const FILL_BYTES: u64 = 256 << 10;

impl Scenario<'_, '_> {
    /// Runs the case that the seed chooses. Afterwards the fault is over, but the cluster has yet
    /// to recover.
    pub fn check_sick_member(&mut self) -> Option<()> {
        let seed = self.world.lock().plan.seed;
        match seed % 4 {
            0 => self.sick_leader(HANGING_SYNC_MS),
            1 => self.sick_leader(SLOW_SYNC_MS),
            2 => self.all_slow().and_then(|()| self.sick_follower(seed / 4)),
            _ => self.older_copy(seed as usize / 4),
        }
    }

    /// Runs the last case.
    pub fn check_full_disk(&mut self) -> Option<()> {
        self.wait(2 * self.election_ms())?;
        self.leader()?;
        let (sick, refused) = {
            let mut facts = self.world.lock();
            let members = facts.members();
            let sick = members[facts.plan.seed as usize / 2 % members.len()];
            facts.note(|| format!("the disk of m{sick} is full"));
            facts.hosts[sick].disk.set_full(true);
            (sick, facts.coverage.writes_refused_for_space)
        };
        let others = self.others(sick);
        self.world.lock().hosts[others[0]].final_write_done = false;
        self.world
            .lock()
            .send(others[0], Command::FillLog(FILL_BYTES));
        self.require_writes(&others[..1])?;
        self.wait(REPORT_MS)?;
        self.write_through(&others);
        self.require_writes(&others)?;
        let is_withdrawn = |facts: &Facts| {
            facts
                .member(sick)
                .is_some_and(|(it, _)| it.withdrawn().is_some())
        };
        self.require(
            "only the member with the full disk stops",
            TRANSFER_MS,
            |facts| {
                facts.coverage.writes_refused_for_space == refused
                    && !(is_withdrawn(facts) && facts.leader() == Some(sick))
            },
        )?;
        {
            let mut facts = self.world.lock();
            facts.coverage.full_members_withdrawn += u64::from(is_withdrawn(&facts));
            facts.hosts[sick].disk.set_full(false);
        }
        self.require("it returns to service", SERVICE_MS, |facts| {
            !is_withdrawn(facts)
        })
    }

    fn sick_leader(&mut self, sync_ms: RangeInclusive<u64>) -> Option<()> {
        let sick = self.leader()?;
        let healthy = self.others(sick);
        self.set_sync_ms(&[sick], sync_ms);
        let deadline = self.world.lock().now_ms + TRANSFER_MS;
        self.require_prompt_requests(sick)?;
        self.write_through(&healthy);
        let limit_ms = deadline - self.world.lock().now_ms;
        self.require("another member leads", limit_ms, |facts| {
            facts.leader().is_some_and(|leader| leader != sick)
        })?;
        self.require_writes(&healthy)?;
        self.require("the sick member reports its disk", SERVICE_MS, |facts| {
            reports_disk(facts, sick)
        })?;
        self.world.lock().coverage.sick_leaders_replaced += 1;
        self.set_sync_ms(&[sick], HEALTHY_SYNC_MS);
        crash(self.world, self.sim, sick, true, Some(0));
        Some(())
    }

    fn all_slow(&mut self) -> Option<()> {
        let leader = self.leader()?;
        let term = |facts: &Facts| facts.member(leader).map(|(it, _)| it.status().term);
        let (members, before) = {
            let facts = self.world.lock();
            (facts.members(), term(&facts))
        };
        self.set_sync_ms(&members, SLOW_SYNC_MS);
        for _ in 0..3 {
            self.write_through(&[leader]);
            self.require("slow disks serve under one leader", SERVICE_MS, |facts| {
                facts.hosts[leader].final_write_done
                    && term(facts) == before
                    && !members.iter().any(|at| reports_disk(facts, *at))
            })?;
        }
        self.world.lock().coverage.all_disks_slow += 1;
        self.set_sync_ms(&members, HEALTHY_SYNC_MS);
        Some(())
    }

    fn sick_follower(&mut self, variant: u64) -> Option<()> {
        // No slow sync of the previous case may be left, or the leadership could move.
        self.calm_down()?;
        let leader = self.leader()?;
        let is_learner = |at: &usize| self.world.lock().member(*at).map(|it| it.0.is_learner());
        let sick = self.others(leader).into_iter().max_by_key(is_learner)?;
        let sync_ms = match variant % 2 {
            0 => HANGING_SYNC_MS,
            _ => CRAWLING_SYNC_MS,
        };
        self.set_sync_ms(&[sick], sync_ms);
        let _stalled_feed = {
            let mut facts = self.world.lock();
            let limit_bytes = facts.plan.log_limit_bytes(facts.history.store_bytes);
            facts.hosts[leader].final_write_done = false;
            facts.send(leader, Command::FillLog(limit_bytes * 3 / 2));
            let (consensus, _) = facts.member(leader)?;
            (variant % 3 == 1).then(|| consensus.tail(consensus.head().position))
        };
        self.require_writes(&[leader])?;
        self.world.lock().coverage.sick_followers_outrun += 1;
        self.set_sync_ms(&[sick], HEALTHY_SYNC_MS);
        crash(self.world, self.sim, sick, true, Some(0));
        Some(())
    }

    fn older_copy(&mut self, nth: usize) -> Option<()> {
        self.leader()?;
        let members = self.world.lock().members();
        let at = members[nth % members.len()];
        let others = self.others(at);
        crash(self.world, self.sim, at, false, Some(0));
        let (mut disk, mut dir) = {
            let host = &self.world.lock().hosts[at];
            let dir = host.dir.with_extension("copy");
            copy_dir(&host.dir, &dir).expect("the run's directory has room for a copy");
            (host.disk.copy(), dir)
        };
        self.require("it starts", SERVICE_MS, |facts| facts.member(at).is_some())?;
        self.write_through(&[at]);
        self.require_writes(&[at])?;
        self.wait(REPORT_MS)?;
        crash(self.world, self.sim, at, false, None);
        // If the member led, its successor has never heard from it as a follower.
        self.write_through(&others);
        self.require_writes(&others)?;
        let durable = mem::take(&mut self.world.lock().hosts[at].durable);
        let mut swap = |facts: &mut Facts| {
            facts.note(|| format!("the volume of m{at} is exchanged"));
            let host = &mut facts.hosts[at];
            mem::swap(&mut host.disk, &mut disk);
            mem::swap(&mut host.dir, &mut dir);
            host.restart_at = Some(0);
        };
        swap(&mut self.world.lock());
        self.world.lock().hosts[at].has_older_copy = true;
        self.require("the member on an older copy stops", STOP_MS, |facts| {
            !facts.hosts[at].has_older_copy
        })?;
        self.write_through(&others);
        self.require_writes(&others)?;
        let mut facts = self.world.lock();
        swap(&mut facts);
        facts.hosts[at].durable = durable;
        Some(())
    }
}

fn reports_disk(facts: &Facts, at: usize) -> bool {
    let member = facts.member(at);
    member.is_some_and(|(consensus, _)| consensus.disk_problem(Log).is_some())
}

fn copy_dir(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        match entry.file_type()?.is_dir() {
            true => copy_dir(&entry.path(), &target)?,
            false => drop(fs::copy(entry.path(), target)?),
        }
    }
    Ok(())
}
