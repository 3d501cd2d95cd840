//! Chooses and times the faults of a run: crashes, network faults (`network.rs`), slow, stalled,
//! full and failing disks. Also requests leadership transfers and membership changes in between.

use std::collections::BTreeSet;

use keystead_raft::MemberChange;
use turmoil::Sim;

use crate::disk::HEALTHY_SYNC_MS;
use crate::network::Network;
use crate::plan::{MAX_HOSTS, PORTS, Plan};
use crate::world::{Command, World};

/// The term and candidate of a member's vote.
type Vote = Option<(u64, u64)>;

/// Starts and ends faults.
pub struct Faults {
    world: World,
    plan: Plan,
    random: fastrand::Rng,
    next_at: u64,
    pub network: Network,
    /// The hosts with slow and full disks, each with the time at which the disk recovers.
    slow_disks: Vec<(u64, usize)>,
    full_disks: Vec<(u64, usize)>,
    /// If set, the next member that votes crashes. Contains all votes from before.
    crash_after_vote: Option<Vec<Vote>>,
    /// Requests for the leader. They wait while there is none.
    wants_other_leader: bool,
    wants_other_members: bool,
    /// The members whose removal was requested. It may take effect after later changes were chosen.
    leaving: BTreeSet<u64>,
}

impl Faults {
    pub fn of(world: &World) -> Self {
        let plan = world.lock().plan.clone();
        Self {
            world: world.clone(),
            random: fastrand::Rng::with_seed(plan.seed ^ 0xfa17),
            // Gives the first members time to elect a leader.
            next_at: 1_500,
            plan,
            network: Network::of(world),
            slow_disks: Vec::new(),
            full_disks: Vec::new(),
            crash_after_vote: None,
            wants_other_leader: false,
            wants_other_members: false,
            leaving: BTreeSet::new(),
        }
    }

    /// Must be called every millisecond.
    pub fn step(&mut self, sim: &mut Sim<'_>) {
        let now = self.world.lock().now_ms;
        self.network.update(sim, now);
        for (_, at) in self.slow_disks.extract_if(.., |(until, _)| *until <= now) {
            self.world.lock().hosts[at]
                .disk
                .set_sync_ms(HEALTHY_SYNC_MS);
        }
        for (_, at) in self.full_disks.extract_if(.., |(until, _)| *until <= now) {
            self.world.lock().hosts[at].disk.set_full(false);
        }
        self.crash_voter(sim, now);
        self.switch_ports(sim, now);
        self.send_leader_commands();
        if now < self.next_at {
            return;
        }
        self.next_at = now + self.random.u64(50..700);
        match self.random.u8(..161) {
            0..18 => self.crash_one(sim, now),
            18..21 => self.crash_all(sim, now),
            21..41 => {
                let hosts = self.running();
                self.network.partition(sim, now, hosts, &mut self.random);
            }
            41..47 => self.slow_disk(now),
            47..53 => self.failing_disk(),
            53..58 => self.with_link(|network, link, random| network.slow(sim, now, link, random)),
            58..63 => self.with_link(|network, link, random| network.hold(sim, now, link, random)),
            63..80 => {
                self.with_link(|network, link, random| network.disturb(sim, now, link, random))
            }
            80..93 => self.wants_other_leader = true,
            93..103 => self.stop_one(now),
            103..109 => self.jump_clock(now),
            109..115 => self.full_disk(now),
            115..121 => self.defragment(),
            121..126 => self.crash_leader_and_next_voter(sim, now),
            126..131 => self.stall_disk(now),
            131..139 => self.reject_leader(sim, now),
            _ => self.wants_other_members = self.plan.changes_members,
        }
    }

    /// Ends all faults and starts all members that are down.
    pub fn heal(&mut self, sim: &mut Sim<'_>) {
        self.network.heal(sim);
        self.switch_ports(sim, u64::MAX);
        let mut facts = self.world.lock();
        facts.note(|| "all faults end".to_owned());
        for host in &mut facts.hosts {
            host.disk.set_sync_ms(HEALTHY_SYNC_MS);
            host.disk.set_failing(None);
            host.disk.set_full(false);
            host.restart_at = host.restart_at.map(|_| 0);
        }
    }

    fn running(&self) -> Vec<usize> {
        let facts = self.world.lock();
        let hosts = 0..facts.hosts.len();
        hosts
            .filter(|at| facts.hosts[*at].running.is_some())
            .collect()
    }

    fn random_host(&mut self, hosts: &[usize]) -> Option<usize> {
        (!hosts.is_empty()).then(|| hosts[self.random.usize(..hosts.len())])
    }

    /// A random running host, the leader more often than the others.
    fn random_running_host(&mut self) -> Option<usize> {
        let running = self.running();
        let leader = self.world.lock().leader();
        match (leader, self.random.u8(..3)) {
            (Some(leader), 0) => Some(leader),
            _ => self.random_host(&running),
        }
    }

    fn crash_one(&mut self, sim: &mut Sim<'_>, now: u64) {
        if let Some(at) = self.random_running_host() {
            let (power, down) = (self.random.bool(), self.random.u64(0..2_000));
            crash(&self.world, sim, at, power, Some(now + down));
        }
    }

    /// Stops a member cleanly, as with SIGTERM.
    fn stop_one(&mut self, now: u64) {
        let Some(at) = self.random_running_host() else {
            return;
        };
        let mut facts = self.world.lock();
        if facts.member(at).is_some() && facts.hosts[at].stopping.is_none() {
            facts.hosts[at].stopping = Some(now);
            facts.send(at, Command::Stop);
        }
    }

    /// Lets a host's lease clock jump forward, as a member sees it that was frozen.
    fn jump_clock(&mut self, now: u64) {
        let Some(at) = self.random_running_host() else {
            return;
        };
        let by = self.random.u64(200..5_000);
        let mut facts = self.world.lock();
        facts.note(|| format!("the clock of m{at} jumps by {by} ms"));
        facts.coverage.clocks_jumped += 1;
        facts.hosts[at].clock.jump(now, by);
    }

    /// Crashes the leader, and later cuts the power of the first member that votes for a new one.
    fn crash_leader_and_next_voter(&mut self, sim: &mut Sim<'_>, now: u64) {
        let leader = self.world.lock().leader();
        if let Some(leader) = leader {
            let down = self.random.u64(0..2_000);
            crash(&self.world, sim, leader, false, Some(now + down));
            self.crash_after_vote = Some(votes(&self.world));
        }
    }

    /// Lets the leader look dead to the others while it runs and has clients.
    fn reject_leader(&mut self, sim: &Sim<'_>, now: u64) {
        let leader = self.world.lock().leader();
        if let Some(leader) = leader {
            let (hosts, until) = (self.running(), now + self.random.u64(20..2_000));
            self.network.reject(sim, leader, &hosts, until);
        }
    }

    fn crash_voter(&mut self, sim: &mut Sim<'_>, now: u64) {
        let Some(before) = &self.crash_after_vote else {
            return;
        };
        let votes = votes(&self.world);
        let mut both = before.iter().zip(&votes);
        if let Some(at) = both.position(|(before, now)| now > before && before.is_some()) {
            self.crash_after_vote = None;
            self.world.lock().coverage.crashed_voting += 1;
            let down = self.random.u64(0..500);
            crash(&self.world, sim, at, true, Some(now + down));
        }
    }

    fn crash_all(&mut self, sim: &mut Sim<'_>, now: u64) {
        for at in self.running() {
            let down = self.random.u64(0..800);
            crash(&self.world, sim, at, true, Some(now + down));
        }
        self.world.lock().coverage.all_crashed += 1;
    }

    fn slow_disk(&mut self, now: u64) {
        let hosts = self.running();
        let Some(at) = self.random_host(&hosts) else {
            return;
        };
        let (sync_ms, duration) = (self.random.u64(30..800), self.random.u64(500..4_000));
        let mut facts = self.world.lock();
        facts.note(|| format!("syncs of m{at} take up to {sync_ms} ms"));
        facts.hosts[at].disk.set_sync_ms(0..=sync_ms);
        self.slow_disks.push((now + duration, at));
    }

    /// Lets the next syncs of a disk take so long that a leader transfers its leadership.
    fn stall_disk(&mut self, now: u64) {
        let Some(at) = self.random_running_host() else {
            return;
        };
        let mut facts = self.world.lock();
        facts.note(|| format!("the disk of m{at} stalls"));
        facts.coverage.disks_stalled += 1;
        facts.hosts[at].disk.set_sync_ms(1_200..=2_500);
        self.slow_disks
            .push((now + self.random.u64(200..2_000), at));
    }

    /// Fills the log's disk. The log can continue only in segments that it reuses.
    fn full_disk(&mut self, now: u64) {
        let hosts = self.running();
        let Some(at) = self.random_host(&hosts) else {
            return;
        };
        let until = now + self.random.u64(500..3_000);
        let mut facts = self.world.lock();
        facts.note(|| format!("the disk of m{at} is full until {until}"));
        facts.coverage.disks_full += 1;
        facts.hosts[at].disk.set_full(true);
        self.full_disks.push((until, at));
    }

    fn defragment(&mut self) {
        let up = self.world.lock().up();
        if let Some(at) = self.random_host(&up) {
            self.world.lock().send(at, Command::Defragment);
        }
    }

    fn failing_disk(&mut self) {
        let hosts = self.running();
        let Some(at) = self.random_host(&hosts) else {
            return;
        };
        let after = self.random.u32(..40);
        let mut facts = self.world.lock();
        facts.note(|| format!("the disk of m{at} fails after {after} operations"));
        facts.hosts[at].disk.set_failing(Some(after));
    }

    fn with_link(&mut self, start: impl FnOnce(&mut Network, (usize, usize), &mut fastrand::Rng)) {
        let hosts = self.running();
        let (Some(a), Some(b)) = (self.random_host(&hosts), self.random_host(&hosts)) else {
            return;
        };
        if a != b {
            start(&mut self.network, (a, b), &mut self.random);
        }
    }

    /// Sends the waiting requests as soon as there is a leader.
    fn send_leader_commands(&mut self) {
        if !self.wants_other_leader && !self.wants_other_members {
            return;
        }
        let leader = self.world.lock().leader();
        let Some(leader) = leader else { return };
        if std::mem::take(&mut self.wants_other_leader) {
            self.move_leader(leader);
        }
        if std::mem::take(&mut self.wants_other_members) {
            self.change_members(leader);
        }
    }

    fn move_leader(&mut self, leader: usize) {
        let up = self.world.lock().up();
        if let Some(to) = self.random_host(&up) {
            self.world
                .lock()
                .send(leader, Command::MoveLeader(Plan::id(to)));
        }
    }

    fn change_members(&mut self, leader: usize) {
        let members = {
            let facts = self.world.lock();
            let member = facts.member(leader);
            member.map_or(Vec::new(), |(consensus, _)| consensus.members())
        };
        if self.random.u8(..3) == 0
            && let Some(change) = self.change_address(&members)
        {
            return self
                .world
                .lock()
                .send(leader, Command::ChangeMembers(change));
        }
        let learner = members.iter().find(|member| member.is_learner);
        let voters: Vec<u64> = members
            .iter()
            .filter(|it| !it.is_learner)
            .map(|it| it.id)
            .collect();
        let known = self.world.lock().hosts.len();
        let change = match (learner, self.random.u8(..4)) {
            (Some(learner), 0..3) => MemberChange::Promote(learner.id),
            (Some(learner), _) => MemberChange::Remove(learner.id),
            (None, 0) if voters.len() > 3 => {
                MemberChange::Remove(voters[self.random.usize(..voters.len())])
            }
            (None, _) if known < MAX_HOSTS => {
                let at = known;
                MemberChange::Add(Plan::record(at, self.random.u8(..4) > 0))
            }
            (None, _) if voters.len() > 3 => {
                MemberChange::Remove(voters[self.random.usize(..voters.len())])
            }
            _ => return,
        };
        if let MemberChange::Remove(id) = change
            && voters.contains(&id)
        {
            // The scenarios after the faults need a quorum that survives the loss of a voter.
            let stays = |voter: &&u64| **voter != id && !self.leaving.contains(voter);
            if voters.iter().filter(stays).count() < 3 {
                return;
            }
            self.leaving.insert(id);
        }
        self.world
            .lock()
            .send(leader, Command::ChangeMembers(change));
    }

    /// A change of a random member's address to its other port.
    fn change_address(
        &mut self,
        members: &[keystead_proto::etcdserverpb::Member],
    ) -> Option<MemberChange> {
        let facts = self.world.lock();
        let listens_at_both = |id: u64| {
            facts
                .hosts
                .get(Plan::at(id))
                .is_some_and(|it| it.only_port.is_none())
        };
        let movable: Vec<_> = members.iter().filter(|it| listens_at_both(it.id)).collect();
        let chosen = (!movable.is_empty()).then(|| movable[self.random.usize(..movable.len())])?;
        let at = Plan::at(chosen.id);
        let urls = PORTS.map(|port| Plan::url(at, port));
        let other = urls.into_iter().find(|url| !chosen.peer_urls.contains(url));
        Some(MemberChange::Update {
            id: chosen.id,
            peer_urls: vec![other?],
        })
    }

    /// Restarts a member whose address has changed, so that it listens only at the new port for a
    /// while. Then restarts it with all ports, because an earlier change of unknown outcome may
    /// still take effect.
    fn switch_ports(&mut self, sim: &mut Sim<'_>, now: u64) {
        let hosts = self.world.lock().hosts.len();
        for at in 0..hosts {
            let (begins, ends) = {
                let mut facts = self.world.lock();
                let host = &mut facts.hosts[at];
                let ends = host.only_port.is_some_and(|(_, until)| until <= now);
                let new_port = host
                    .new_port
                    .take()
                    .filter(|_| now < u64::MAX && !host.removed);
                if let Some(port) = new_port {
                    host.only_port = Some((port, now + self.random.u64(1_500..4_000)));
                } else if ends {
                    host.only_port = None;
                }
                (new_port.is_some(), ends && !host.removed)
            };
            if begins || ends {
                crash(&self.world, sim, at, false, Some(now.saturating_add(50)));
            }
        }
    }
}

fn votes(world: &World) -> Vec<Vote> {
    let facts = world.lock();
    let running = facts.hosts.iter().map(|host| host.running.as_ref());
    running
        .map(|running| running.and_then(|it| it.inspector.vote()))
        .collect()
}

/// Kills a member's process. With `cuts_power`, its disk also loses unsynced data, and its host
/// responds to no dial.
pub fn crash(
    world: &World,
    sim: &mut Sim<'_>,
    at: usize,
    cuts_power: bool,
    restart_at: Option<u64>,
) {
    {
        let mut facts = world.lock();
        facts
            .note(|| format!("m{at} crashes, power cut: {cuts_power}, restarts at {restart_at:?}"));
        facts.ended(at);
        facts.coverage.crashes += 1;
        facts.hosts[at].restart_at = restart_at;
    }
    // The world must be unlocked here, because tasks that end with the host may report to it.
    sim.crash(Plan::host(at));
    if cuts_power {
        let disk = world.lock().hosts[at].disk.clone();
        world.lock().coverage.sectors_lost += disk.cut_power();
    } else {
        world.lock().hosts[at].is_idle = true;
        sim.bounce(Plan::host(at));
    }
}
