//! Starts and ends network faults: partitions of several shapes, slow links, links that hold
//! messages back and deliver them all at once, and faults of single connections (`link_faults.rs`).

use std::rc::Rc;
use std::time::Duration;

use turmoil::Sim;

use crate::bandwidth::Bandwidth;
use crate::link_faults::{LinkFault, LinkFaults};
use crate::plan::Plan;
use crate::world::World;

/// The active network faults.
pub struct Network {
    world: World,
    latency_ms: u64,
    link_faults: Rc<LinkFaults>,
    partition: Option<Partition>,
    /// Slow and held links, each with the time at which it recovers.
    slow: Vec<(u64, usize, usize)>,
    held: Vec<(u64, usize, usize)>,
}

struct Partition {
    until: u64,
    /// The pairs of hosts (from, to) between which messages are dropped.
    cut: Vec<(usize, usize)>,
    /// If set, the partition appears and disappears at this interval.
    flaps_ms: Option<u64>,
    is_cut: bool,
}

impl Network {
    /// A network without faults.
    pub fn of(world: &World) -> Self {
        let link_faults = LinkFaults::of(world);
        keystead_raft::simulation::inject_faults(link_faults.clone());
        Self {
            world: world.clone(),
            latency_ms: world.lock().plan.latency_ms,
            link_faults,
            partition: None,
            slow: Vec::new(),
            held: Vec::new(),
        }
    }

    /// Ends the faults whose time is over and toggles a flapping partition.
    pub fn update(&mut self, sim: &mut Sim<'_>, now: u64) {
        match &mut self.partition {
            Some(partition) if partition.until <= now => self.end_partition(sim),
            Some(partition)
                if partition
                    .flaps_ms
                    .is_some_and(|flaps| now.is_multiple_of(flaps)) =>
            {
                partition.is_cut = !partition.is_cut;
                set_cut(sim, &partition.cut, partition.is_cut);
            }
            _ => {}
        }
        for (_, a, b) in extract(&mut self.slow, now) {
            set_latency(sim, a, b, self.latency_ms);
        }
        for (_, a, b) in extract(&mut self.held, now) {
            sim.release(Plan::host(a), Plan::host(b));
        }
        self.link_faults.end_expired(now);
    }

    /// Ends all faults.
    pub fn heal(&mut self, sim: &mut Sim<'_>) {
        self.end_partition(sim);
        self.update(sim, u64::MAX);
        self.link_faults.bandwidth.take();
        self.slow_lookups(0);
    }

    fn end_partition(&mut self, sim: &mut Sim<'_>) {
        if let Some(partition) = self.partition.take() {
            set_cut(sim, &partition.cut, false);
            self.world.lock().note(|| "the partition ends".to_owned());
        }
    }

    /// Partitions the network between `hosts`. Often the leader is the host that loses the most
    /// links.
    pub fn partition(
        &mut self,
        sim: &mut Sim<'_>,
        now: u64,
        mut hosts: Vec<usize>,
        random: &mut fastrand::Rng,
    ) {
        self.end_partition(sim);
        if hosts.len() < 2 {
            return;
        }
        // turmoil can't cut a link while it holds messages.
        for (_, a, b) in std::mem::take(&mut self.held) {
            sim.release(Plan::host(a), Plan::host(b));
        }
        random.shuffle(&mut hosts);
        let leader = self.world.lock().leader();
        if let Some(place) = hosts.iter().position(|at| Some(*at) == leader)
            && random.bool()
        {
            hosts.swap(0, place);
        }
        let (shape, cut) = shape(&hosts, random);
        let flaps_ms = (random.u8(..5) == 0).then(|| random.u64(50..200));
        set_cut(sim, &cut, true);
        // Some partitions last longer than a lease without renewals.
        let duration = match random.u8(..4) {
            0 => random.u64(2_500..5_000),
            _ => random.u64(300..2_500),
        };
        let until = now + duration;
        let mut facts = self.world.lock();
        facts.note(|| {
            format!("partition ({shape}) of {hosts:?} until {until}, flapping: {flaps_ms:?}")
        });
        facts.coverage.partitions += 1;
        self.partition = Some(Partition {
            until,
            cut,
            flaps_ms,
            is_cut: true,
        });
    }

    /// Slows the link between two hosts down.
    pub fn slow(
        &mut self,
        sim: &mut Sim<'_>,
        now: u64,
        (a, b): (usize, usize),
        random: &mut fastrand::Rng,
    ) {
        let (latency, duration) = (random.u64(20..400), random.u64(500..4_000));
        self.world
            .lock()
            .note(|| format!("messages between m{a} and m{b} take up to {latency} ms"));
        set_latency(sim, a, b, latency);
        self.slow.push((now + duration, a, b));
    }

    /// Gives the links between `at` and each of `others` a constant round trip, until all faults
    /// end.
    pub fn delay(&mut self, sim: &Sim<'_>, at: usize, others: &[usize], round_trip_ms: u64) {
        for other in others {
            let one_way = Duration::from_millis(round_trip_ms / 2);
            sim.set_link_latency(Plan::host(at), Plan::host(*other), one_way);
            self.slow.push((u64::MAX, at, *other));
        }
    }

    /// Limits the bandwidth of each of `hosts`, until all faults end.
    pub fn throttle(&mut self, sim: &Sim<'_>, hosts: &[usize], bytes_per_sec: u64) {
        let hosts = hosts.iter().map(|at| sim.lookup(Plan::host(*at))).collect();
        self.link_faults
            .bandwidth
            .replace(Bandwidth::new(hosts, bytes_per_sec));
    }

    /// See [`Bandwidth::bulk_bytes`].
    pub fn throttled_bytes(&self) -> u64 {
        self.link_faults.bandwidth.borrow().bulk_bytes
    }

    /// Makes every lookup of a name take this long, until all faults end.
    pub fn slow_lookups(&mut self, lookup_ms: u64) {
        self.link_faults.lookup_ms.set(lookup_ms);
    }

    /// Drops full-sized packets between `at` and each of `others`, until all faults end.
    pub fn drop_full_packets(&mut self, sim: &Sim<'_>, at: usize, others: &[usize]) {
        for other in others {
            let between = (sim.lookup(Plan::host(at)), sim.lookup(Plan::host(*other)));
            self.link_faults
                .start(LinkFault::SmallPacketsOnly, between, u64::MAX);
        }
    }

    /// Delays each message between two hosts, until all faults end. Only its connection stalls.
    pub fn make_late(&mut self, sim: &Sim<'_>, (a, b): (usize, usize), delay_ms: u64) {
        let between = (sim.lookup(Plan::host(a)), sim.lookup(Plan::host(b)));
        let fault = LinkFault::AllLate(Duration::from_millis(delay_ms));
        self.link_faults.start(fault, between, u64::MAX);
    }

    /// Holds back all messages between two hosts and later delivers them together.
    pub fn hold(
        &mut self,
        sim: &mut Sim<'_>,
        now: u64,
        (a, b): (usize, usize),
        random: &mut fastrand::Rng,
    ) {
        // turmoil can't hold messages on a link that is cut.
        self.end_partition(sim);
        let until = now + random.u64(50..1_500);
        let mut facts = self.world.lock();
        facts.note(|| format!("messages between m{a} and m{b} are held back until {until}"));
        facts.coverage.links_held += 1;
        sim.hold(Plan::host(a), Plan::host(b));
        self.held.push((until, a, b));
    }

    /// Stalls the connections that `from` dials to `to`, until all faults end.
    pub fn stall(&mut self, sim: &Sim<'_>, from: usize, to: usize) {
        let between = (sim.lookup(Plan::host(from)), sim.lookup(Plan::host(to)));
        self.link_faults
            .start(LinkFault::Stalled, between, u64::MAX);
    }

    /// Resets and refuses the connections between `at` and each of `others`.
    pub fn reject(&mut self, sim: &Sim<'_>, at: usize, others: &[usize], until: u64) {
        self.world.lock().note(|| {
            format!("connections between m{at} and {others:?} are rejected until {until}")
        });
        for other in others {
            let between = (sim.lookup(Plan::host(at)), sim.lookup(Plan::host(*other)));
            self.link_faults.start(LinkFault::Rejected, between, until);
        }
    }

    /// Resets and refuses the connections that `others` dial to `at`.
    pub fn close_port(&mut self, sim: &Sim<'_>, at: usize, others: &[usize]) {
        self.world
            .lock()
            .note(|| format!("the port of m{at} is closed"));
        for other in others {
            let between = (sim.lookup(Plan::host(*other)), sim.lookup(Plan::host(at)));
            self.link_faults
                .start(LinkFault::PortClosed, between, u64::MAX);
        }
    }

    /// Starts a connection fault between two hosts.
    pub fn disturb(
        &mut self,
        sim: &Sim<'_>,
        now: u64,
        (a, b): (usize, usize),
        random: &mut fastrand::Rng,
    ) {
        let fault = LinkFault::RANDOM[random.usize(..LinkFault::RANDOM.len())];
        let until = now + random.u64(500..4_000);
        let between = (sim.lookup(Plan::host(a)), sim.lookup(Plan::host(b)));
        let mut facts = self.world.lock();
        facts.note(|| {
            format!("connections between m{a} and m{b} have a fault until {until}: {fault:?}")
        });
        facts.coverage.links_with_small_reads += u64::from(fault == LinkFault::SmallReads);
        self.link_faults.start(fault, between, until);
    }
}

fn extract(links: &mut Vec<(u64, usize, usize)>, now: u64) -> Vec<(u64, usize, usize)> {
    links.extract_if(.., |(until, ..)| *until <= now).collect()
}

/// Chooses a shape and the links that it cuts. The first host is the most affected one.
fn shape(hosts: &[usize], random: &mut fastrand::Rng) -> (&'static str, Vec<(usize, usize)>) {
    let (first, rest) = (hosts[0], &hosts[1..]);
    let both = |a: usize, b: usize| [(a, b), (b, a)];
    let half = hosts.len() / 2;
    match random.u8(..6) {
        0 => (
            "one isolated",
            rest.iter().flat_map(|at| both(first, *at)).collect(),
        ),
        1 => (
            "one can't send",
            rest.iter().map(|at| (first, *at)).collect(),
        ),
        2 => (
            "one can't receive",
            rest.iter().map(|at| (*at, first)).collect(),
        ),
        3 => {
            let (left, right) = hosts.split_at(half);
            let pairs = left
                .iter()
                .flat_map(|a| right.iter().map(move |b| (*a, *b)));
            ("two halves", pairs.flat_map(|(a, b)| both(a, b)).collect())
        }
        4 => {
            // Only the first host reaches both sides.
            let (left, right) = rest.split_at(rest.len() / 2);
            let pairs = left
                .iter()
                .flat_map(|a| right.iter().map(move |b| (*a, *b)));
            ("bridge", pairs.flat_map(|(a, b)| both(a, b)).collect())
        }
        _ => {
            // Each host reaches only its two neighbours.
            let count = hosts.len();
            let apart = |a: usize, b: usize| (a + 1) % count != b && (b + 1) % count != a;
            let pairs = (0..count).flat_map(|a| (0..count).map(move |b| (a, b)));
            let pairs =
                pairs.filter(|(a, b)| a != b && (apart(*a, *b) || (count < 4 && a + b == 1)));
            ("ring", pairs.map(|(a, b)| (hosts[a], hosts[b])).collect())
        }
    }
}

fn set_cut(sim: &mut Sim<'_>, pairs: &[(usize, usize)], cut: bool) {
    for (from, to) in pairs {
        let (from, to) = (Plan::host(*from), Plan::host(*to));
        if cut {
            sim.partition_oneway(from, to);
        } else {
            sim.repair_oneway(from, to);
        }
    }
}

fn set_latency(sim: &mut Sim<'_>, a: usize, b: usize, ms: u64) {
    // This resets the shortest latency.
    sim.set_link_latency(Plan::host(a), Plan::host(b), Duration::ZERO);
    sim.set_link_max_message_latency(Plan::host(a), Plan::host(b), Duration::from_millis(ms));
}
