//! The nemesis injects one random fault after another: members are killed, paused or partitioned. A
//! seed determines the faults.

use std::time::Duration;

use keystead_proto::etcdserverpb::cluster_client::ClusterClient;
use keystead_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use keystead_proto::etcdserverpb::{
    Member, MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest,
    MoveLeaderRequest,
};
use keystead_tests::{Cluster, Kind, Link, LossyDirectory, Random, eventually, is_long};
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use tonic::transport::Channel;

use super::observations::{
    Count, Observations, snapshot_interruptions_and_resumptions, truncations,
};

/// The smallest cluster that keeps its quorum without two members.
const FIVE: usize = 5;

/// A member that falls behind misses this many writes, so that it needs a snapshot afterwards.
const MISSED_WRITES: u64 = 250;
const MISSED_WRITES_TIMEOUT: Duration = Duration::from_secs(4);

/// The part of a snapshot that arrives before the interruption: more than one message of 512 KiB,
/// less than the whole snapshot.
const MIN_SNAPSHOT_PART_BYTES: u64 = 540 << 10;
const SNAPSHOT_PART_RANGE_BYTES: u64 = 160 << 10;
/// The time for an interrupted snapshot to be sent, cut and resumed.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(4);

/// The time to wait for another leader.
const NEW_LEADER_TIMEOUT: Duration = Duration::from_secs(4);

/// The time for a deposed leader to truncate its uncommitted entries.
const TRUNCATION_TIMEOUT: Duration = Duration::from_secs(1);

/// A long run deposes leaders up to this many times until one truncates entries.
const MAX_DEPOSED_LEADERS: u32 = 8;

/// The time for a membership change in a cluster without other faults.
const MEMBERSHIP_CHANGE_TIMEOUT: Duration = Duration::from_secs(90);

/// A fault that the nemesis injects and then repairs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    KillOne,
    /// Kills two of five members at once; on lossy disks, they also lose their unsynced data.
    KillTwo,
    KillAll,
    /// Kills one member and discards the unsynced data on its disk.
    CutPower,
    /// Does the same to all members at once.
    CutAllPower,
    /// Delays every sync of one member.
    SlowSyncs,
    /// Lets the syncs of one member hang. The others must serve meanwhile.
    HangSyncs,
    /// Keeps one member down until it is far behind.
    FallBehind,
    /// Also interrupts the snapshot that the member then needs.
    InterruptSnapshot,
    /// Stops one member with SIGTERM and starts it again.
    Restart,
    Pause,
    /// Pauses one member until all others have served without it.
    Freeze,
    /// Holds back all messages to and from one member.
    Isolate,
    /// Drops the leader's messages until the others have elected a new leader, so that it must
    /// truncate uncommitted entries.
    DeposeLeader,
    /// Breaks and refuses all connections to and from one member.
    RefuseConnections,
    /// Holds back all messages to one member.
    HoldIncoming,
    /// Holds back all messages from one member.
    HoldOutgoing,
    /// Stalls the connections to one member's peer port, while its own connections work. Keystead's
    /// others must serve meanwhile.
    StallPort,
    /// Cuts the link between two members.
    CutOneLink,
    /// Drops everything sent to and from one member; its connections break later.
    DropMessages,
    SlowNetwork,
    /// Cuts one member off and reconnects it every 100 ms.
    Flap,
    MoveLeader,
    /// Removes a member and adds a new one with an empty directory at the same address, as a
    /// learner or as a voter.
    Replace,
}

/// The faults that work on both servers, with three members and any disk.
const FAULTS: [Fault; 18] = [
    Fault::KillOne,
    Fault::KillAll,
    Fault::FallBehind,
    Fault::Restart,
    Fault::Pause,
    Fault::Freeze,
    Fault::Isolate,
    Fault::DeposeLeader,
    Fault::RefuseConnections,
    Fault::HoldIncoming,
    Fault::HoldOutgoing,
    Fault::StallPort,
    Fault::CutOneLink,
    Fault::DropMessages,
    Fault::SlowNetwork,
    Fault::Flap,
    Fault::MoveLeader,
    Fault::Replace,
];

/// Injects faults in random order, each equally often.
pub struct Nemesis {
    random: Random,
    /// The members' disks, which can lose unsynced data. Empty if the data is on ordinary disks.
    disks: Vec<LossyDirectory>,
    /// What each member's data directory contained whenever it was killed.
    files: Vec<keystead_tests::FileActivity>,
    /// The faults of this round that are still to come. Each round has every fault once.
    remaining: Vec<Fault>,
    members: usize,
    kills: u64,
    pairs_killed: u64,
    power_cuts: u64,
    pauses: u64,
    partitions: u64,
    transfers: u64,
    replacements: u64,
}

impl Nemesis {
    /// `disks` has one disk per member, or none if the members use ordinary disks.
    pub fn new(random: Random, members: usize, disks: Vec<LossyDirectory>) -> Nemesis {
        Nemesis {
            random,
            members,
            disks,
            files: Vec::new(),
            remaining: Vec::new(),
            kills: 0,
            pairs_killed: 0,
            power_cuts: 0,
            pauses: 0,
            partitions: 0,
            transfers: 0,
            replacements: 0,
        }
    }

    /// The number of cycles that injects every fault once on ordinary disks.
    pub fn all_faults() -> u64 {
        FAULTS.len() as u64
    }

    /// All counters with their names.
    pub fn counts(&self) -> Vec<Count> {
        let mut counts = vec![
            Count("members killed", self.kills),
            Count("members paused", self.pauses),
            Count("partitions", self.partitions),
            Count("leadership transfers", self.transfers),
            Count("members replaced", self.replacements),
        ];
        if self.members >= FIVE {
            counts.push(Count("pairs of members killed at once", self.pairs_killed));
        }
        if !self.disks.is_empty() {
            counts.push(Count("power cuts", self.power_cuts));
        }
        // Every member has the same counters.
        for (number, (name, _)) in self
            .files
            .first()
            .iter()
            .flat_map(|it| it.counts())
            .enumerate()
        {
            let sum = self.files.iter().map(|it| it.counts()[number].1).sum();
            counts.push(Count(name, sum));
        }
        counts.retain(|Count(name, _)| *name != "defragmentations");
        counts
    }

    /// Injects and repairs one fault, then lets the cluster run for a moment. Returns the fault.
    pub async fn cycle(&mut self, cluster: &mut Cluster, observations: &Observations) -> Fault {
        let fault = self.next_fault(cluster);
        let victim = self.victim(cluster, observations);
        match fault {
            Fault::KillOne => {
                self.kill(cluster, victim);
                self.wait().await;
                cluster.member(victim).launch();
            }
            Fault::KillTwo => self.kill_two(cluster, victim).await,
            Fault::KillAll | Fault::CutAllPower => {
                self.kill_all(cluster, fault == Fault::CutAllPower).await;
            }
            Fault::CutPower => {
                self.kill(cluster, victim);
                self.cut_power(victim);
                self.wait().await;
                cluster.member(victim).launch();
            }
            Fault::FallBehind => {
                let member = self.kill_until_behind(cluster, observations).await;
                cluster.member(member).launch();
            }
            Fault::InterruptSnapshot => self.interrupt_snapshot(cluster, observations).await,
            Fault::SlowSyncs => {
                let delay = Duration::from_millis(50 + self.random.below(500));
                self.disks[victim].disk.slow_syncs(delay);
                self.wait().await;
                self.disks[victim].disk.slow_syncs(Duration::ZERO);
            }
            Fault::HangSyncs => {
                self.disks[victim].disk.hang_syncs();
                self.others_serve(cluster, observations, victim, fault)
                    .await;
                self.disks[victim].disk.slow_syncs(Duration::ZERO);
            }
            Fault::Freeze => {
                self.pauses += 1;
                cluster.member(victim).pause();
                self.others_serve(cluster, observations, victim, fault)
                    .await;
                cluster.member(victim).resume();
            }
            Fault::Restart => {
                block_in_place(|| cluster.member(victim).terminate());
                cluster.member(victim).launch();
            }
            Fault::Pause => {
                self.pauses += 1;
                cluster.member(victim).pause();
                self.wait().await;
                cluster.member(victim).resume();
            }
            Fault::SlowNetwork => {
                let delay = Duration::from_millis(20 + self.random.below(180));
                cluster.network().isolate(victim, Link::Slow(delay));
                self.wait().await;
            }
            Fault::DeposeLeader => self.depose_leader(cluster, observations).await,
            Fault::StallPort => self.stall_port(cluster, observations, victim).await,
            Fault::Flap => self.flap(cluster, victim).await,
            Fault::MoveLeader => self.move_leader(cluster, observations).await,
            Fault::Replace => self.replace(cluster, observations).await,
            _ => {
                self.partition(cluster, fault, victim);
                self.wait().await;
            }
        }
        cluster.network().heal();
        sleep(Duration::from_millis(200 + self.random.below(600))).await;
        fault
    }

    fn next_fault(&mut self, cluster: &Cluster) -> Fault {
        if self.remaining.is_empty() {
            self.remaining = FAULTS.to_vec();
            if !self.disks.is_empty() {
                self.remaining.extend([
                    Fault::CutPower,
                    Fault::CutAllPower,
                    Fault::SlowSyncs,
                    Fault::HangSyncs,
                ]);
            }
            if cluster.kind() == Kind::Keystead {
                self.remaining.push(Fault::InterruptSnapshot);
            }
            if self.members >= FIVE {
                self.remaining.push(Fault::KillTwo);
            }
        }
        let chosen = self.random.below(self.remaining.len() as u64) as usize;
        self.remaining.swap_remove(chosen)
    }

    /// A random member, the leader more often than the others.
    fn victim(&mut self, cluster: &Cluster, observations: &Observations) -> usize {
        let any = self.random.below(cluster.size() as u64) as usize;
        match observations.leader() {
            Some(leader) if self.random.one_in(2) => leader,
            _ => any,
        }
    }

    /// Lets a fault last for a random time, which may be too short for an election.
    async fn wait(&mut self) {
        sleep(Duration::from_millis(200 + self.random.below(1600))).await;
    }

    fn kill(&mut self, cluster: &mut Cluster, member: usize) {
        self.kills += 1;
        block_in_place(|| cluster.member(member).kill());
        if cluster.kind() == Kind::Keystead {
            self.files.resize_with(cluster.size(), Default::default);
            let data = cluster.member(member).flag("--data-dir").to_owned();
            self.files[member].look(data.as_ref());
        }
    }

    fn cut_power(&mut self, member: usize) {
        self.power_cuts += 1;
        let seed = self.random.bits();
        block_in_place(|| self.disks[member].cut(seed));
    }

    async fn kill_two(&mut self, cluster: &mut Cluster, victim: usize) {
        self.pairs_killed += 1;
        let step = 1 + self.random.below(cluster.size() as u64 - 1) as usize;
        let both = [victim, (victim + step) % cluster.size()];
        for member in both {
            self.kill(cluster, member);
        }
        if !self.disks.is_empty() {
            for member in both {
                self.cut_power(member);
            }
        }
        self.wait().await;
        for member in both {
            cluster.member(member).launch();
        }
    }

    async fn kill_all(&mut self, cluster: &mut Cluster, cuts_power: bool) {
        for member in 0..cluster.size() {
            self.kill(cluster, member);
        }
        for member in (0..cluster.size()).filter(|_| cuts_power) {
            self.cut_power(member);
        }
        let first = self.random.below(cluster.size() as u64) as usize;
        for next in 0..cluster.size() {
            let member = (first + next) % cluster.size();
            cluster.member(member).launch();
            sleep(Duration::from_millis(self.random.below(200))).await;
        }
    }

    fn follower(&mut self, cluster: &Cluster, observations: &Observations) -> usize {
        let member = self.random.below(cluster.size() as u64) as usize;
        if observations.leader() == Some(member) {
            (member + 1) % cluster.size()
        } else {
            member
        }
    }

    /// Kills a follower and waits until it has missed enough writes. Returns the member, which is
    /// still down.
    async fn kill_until_behind(
        &mut self,
        cluster: &mut Cluster,
        observations: &Observations,
    ) -> usize {
        let member = self.follower(cluster, observations);
        self.kill(cluster, member);
        let (begin, enough) = (Instant::now(), observations.writes() + MISSED_WRITES);
        while observations.writes() < enough && begin.elapsed() < MISSED_WRITES_TIMEOUT {
            sleep(Duration::from_millis(10)).await;
        }
        member
    }

    async fn interrupt_snapshot(&mut self, cluster: &mut Cluster, observations: &Observations) {
        let member = self.kill_until_behind(cluster, observations).await;
        let part = MIN_SNAPSHOT_PART_BYTES + self.random.below(SNAPSHOT_PART_RANGE_BYTES);
        for other in (0..cluster.size()).filter(|other| *other != member) {
            cluster.network().set(other, member, Link::Ration(part));
        }
        let (interrupted_before, resumed_before) =
            snapshot_interruptions_and_resumptions(cluster.member(member));
        cluster.member(member).launch();
        let begin = Instant::now();
        while begin.elapsed() < SNAPSHOT_TIMEOUT {
            let (interrupted, resumed) =
                snapshot_interruptions_and_resumptions(cluster.member(member));
            if interrupted > interrupted_before {
                cluster.network().heal();
            }
            if resumed > resumed_before {
                return;
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    fn partition(&mut self, cluster: &Cluster, fault: Fault, victim: usize) {
        self.partitions += 1;
        let network = cluster.network();
        let others = (0..cluster.size()).filter(|other| *other != victim);
        match fault {
            Fault::Isolate => network.isolate(victim, Link::Hold),
            Fault::RefuseConnections => network.isolate(victim, Link::Refuse),
            Fault::DropMessages => network.isolate(victim, Link::Swallow),
            Fault::HoldIncoming => others.for_each(|other| network.set(other, victim, Link::Hold)),
            Fault::HoldOutgoing => others.for_each(|other| network.set(victim, other, Link::Hold)),
            _ => {
                let other = (victim + 1) % cluster.size();
                network.set_between(victim, other, Link::Hold);
            }
        }
    }

    async fn stall_port(&mut self, cluster: &Cluster, observations: &Observations, victim: usize) {
        self.partitions += 1;
        for other in (0..cluster.size()).filter(|other| *other != victim) {
            cluster.network().stall_dials(other, victim);
        }
        // etcd does not always serve meanwhile.
        if cluster.kind() == Kind::Etcd {
            return self.wait().await;
        }
        self.others_serve(cluster, observations, victim, Fault::StallPort)
            .await;
    }

    /// Waits for a write through each member but the victim of the fault.
    async fn others_serve(
        &mut self,
        cluster: &Cluster,
        observations: &Observations,
        victim: usize,
        fault: Fault,
    ) {
        // Writes that were in progress may still succeed.
        self.wait().await;
        for other in (0..cluster.size()).filter(|other| *other != victim) {
            let before = observations.writes_through(other);
            let what = format!("a write through member {other} during {fault:?} of {victim}");
            eventually(&what, async || {
                (observations.writes_through(other) > before).then_some(())
            })
            .await;
        }
    }

    /// A long run repeats this until a leader has truncated entries. Often a snapshot replaces them
    /// first.
    async fn depose_leader(&mut self, cluster: &Cluster, observations: &Observations) {
        let must_truncate = is_long() && cluster.kind() == Kind::Keystead;
        for _ in 0..if must_truncate {
            MAX_DEPOSED_LEADERS
        } else {
            1
        } {
            if self.depose_leader_once(cluster, observations).await {
                return;
            }
        }
    }

    /// Returns true if the old leader truncated entries. It is reconnected as soon as there is a
    /// new leader: a moment later it would be so far behind that it got a snapshot instead.
    async fn depose_leader_once(&mut self, cluster: &Cluster, observations: &Observations) -> bool {
        let Some(leader) = observations.leader() else {
            sleep(TRUNCATION_TIMEOUT).await;
            return false;
        };
        self.partitions += 1;
        let member = &cluster.members()[leader];
        let before = truncations(member);
        cluster.network().isolate(leader, Link::Swallow);
        let begin = Instant::now();
        while observations.leader() == Some(leader) && begin.elapsed() < NEW_LEADER_TIMEOUT {
            sleep(Duration::from_millis(10)).await;
        }
        cluster.network().heal();
        let begin = Instant::now();
        while truncations(member) == before && begin.elapsed() < TRUNCATION_TIMEOUT {
            sleep(Duration::from_millis(20)).await;
        }
        truncations(member) > before
    }

    async fn flap(&mut self, cluster: &Cluster, victim: usize) {
        self.partitions += 1;
        for _ in 0..4 {
            let link = *self.random.pick(&[Link::Hold, Link::Refuse, Link::Swallow]);
            cluster.network().isolate(victim, link);
            sleep(Duration::from_millis(100)).await;
            cluster.network().heal();
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// A transfer may fail because the leader has just changed or the target is behind. It is then
    /// not counted.
    async fn move_leader(&mut self, cluster: &Cluster, observations: &Observations) {
        let Some(leader) = observations.leader() else {
            return;
        };
        let step = 1 + self.random.below(cluster.size() as u64 - 1) as usize;
        let Ok(target) = cluster.status((leader + step) % cluster.size()).await else {
            return;
        };
        let request = MoveLeaderRequest {
            target_id: target.header.map_or(0, |it| it.member_id),
        };
        let mut client = MaintenanceClient::new(cluster.channel(leader));
        let moved = timeout(Duration::from_secs(3), client.move_leader(request)).await;
        self.transfers += u64::from(matches!(moved, Ok(Ok(_))));
    }

    async fn replace(&mut self, cluster: &mut Cluster, observations: &Observations) {
        let member = self.follower(cluster, observations);
        self.kill(cluster, member);
        let others = (0..cluster.size()).filter(|other| *other != member);
        let others: Vec<Channel> = others.map(|other| cluster.channel(other)).collect();
        let url = cluster
            .member(member)
            .flag("--initial-advertise-peer-urls")
            .to_owned();
        until_done("removing a member", &others, async |mut client| {
            match member_at(&mut client, &url).await? {
                // An earlier removal without a response may have taken effect.
                None => Ok(()),
                Some(old) => {
                    let removal = MemberRemoveRequest { id: old.id };
                    client.member_remove(removal).await.map(drop)
                }
            }
        })
        .await;
        let is_learner = self.random.one_in(2);
        until_done("adding a member", &others, async |mut client| {
            let addition = MemberAddRequest {
                peer_urls: vec![url.clone()],
                is_learner,
            };
            match client.member_add(addition).await {
                Err(status) if status.message().contains("Peer URLs already exists") => Ok(()),
                added => added.map(drop),
            }
        })
        .await;
        let new = cluster.member(member);
        new.wipe();
        new.set_flag("--initial-cluster-state", "existing");
        new.launch();
        until_done("promoting a learner", &others, async |mut client| {
            let new = member_at(&mut client, &url).await?;
            match new.filter(|it| it.is_learner) {
                None => Ok(()),
                Some(learner) => {
                    let promotion = MemberPromoteRequest { id: learner.id };
                    client.member_promote(promotion).await.map(drop)
                }
            }
        })
        .await;
        self.replacements += 1;
    }
}

async fn member_at(
    client: &mut ClusterClient<Channel>,
    url: &String,
) -> Result<Option<Member>, Status> {
    let list = MemberListRequest { linearizable: true };
    let members = client.member_list(list).await?.into_inner().members;
    let mut members = members.into_iter();
    Ok(members.find(|it| it.peer_urls.contains(url)))
}

/// Sends a request to one member after another until it succeeds.
async fn until_done(
    what: &str,
    members: &[Channel],
    mut request: impl AsyncFnMut(ClusterClient<Channel>) -> Result<(), Status>,
) {
    let begin = Instant::now();
    for channel in members.iter().cycle() {
        let client = ClusterClient::new(channel.clone());
        let error = match timeout(Duration::from_secs(5), request(client)).await {
            Ok(Ok(())) => return,
            Ok(Err(status)) => status,
            Err(_) => Status::deadline_exceeded("no answer in 5 s"),
        };
        assert!(
            begin.elapsed() < MEMBERSHIP_CHANGE_TIMEOUT,
            "{what} still fails after {MEMBERSHIP_CHANGE_TIMEOUT:?}: {error}"
        );
        sleep(Duration::from_millis(50)).await;
    }
}
