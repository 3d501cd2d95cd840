//! Faults of single TCP connections: late messages, connections that break within a message,
//! connections that fall silent in one direction, tiny reads, rejected connections, and stalls of
//! all connections that one host dials to another.
//!
//! TCP never duplicates or reorders data on a connection, so neither does this module. A lost
//! packet delays everything after it. Messages can overtake each other only on different
//! connections, and members use several. If a member itself sends a write twice, `rules.rs` notices
//! that the write was applied twice.

use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use keystead_raft::simulation::{Endpoints, NetworkFaults, WriteOutcome};

use crate::bandwidth::{Bandwidth, PACKET_BYTES};
use crate::world::World;

/// A fault of the connections between two hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkFault {
    /// Some messages arrive late, as after packet loss. Only their connection stalls.
    Late,
    /// Connections break within a message.
    Cut,
    /// A connection loses everything from some message on, without an error.
    Silent,
    /// Reads return only a few bytes.
    SmallReads,
    /// The connections that the first host dials carry nothing. Those that the second one dials
    /// work.
    Stalled,
    /// A firewall resets connections at their next message, and refuses new ones.
    Rejected,
    /// The same for the connections that the first host dials, as if a proxy in front of the second
    /// one had stopped.
    PortClosed,
    /// Full-sized packets are dropped, as with a wrong MTU. Only a scripted case has this fault.
    SmallPacketsOnly,
    /// Like `Late`, for every message and by this time. Only a scripted case has this fault.
    AllLate(Duration),
}

impl LinkFault {
    pub const RANDOM: [LinkFault; 7] = [
        LinkFault::Late,
        LinkFault::Cut,
        LinkFault::Silent,
        LinkFault::SmallReads,
        LinkFault::Stalled,
        LinkFault::Rejected,
        LinkFault::PortClosed,
    ];
}

/// The active faults of all links.
pub struct LinkFaults {
    world: World,
    random: RefCell<fastrand::Rng>,
    active: RefCell<Vec<ActiveFault>>,
    pub bandwidth: RefCell<Bandwidth>,
    pub lookup_ms: Cell<u64>,
}

struct ActiveFault {
    until: u64,
    between: Endpoints,
    fault: LinkFault,
}

impl LinkFaults {
    /// No link has a fault yet.
    pub fn of(world: &World) -> Rc<Self> {
        let seed = world.lock().plan.seed;
        Rc::new(Self {
            world: world.clone(),
            random: RefCell::new(fastrand::Rng::with_seed(seed ^ 0x3173)),
            active: RefCell::default(),
            bandwidth: RefCell::default(),
            lookup_ms: Cell::default(),
        })
    }

    /// Starts a fault of the link between two hosts.
    pub fn start(&self, fault: LinkFault, between: Endpoints, until: u64) {
        let active = ActiveFault {
            until,
            between,
            fault,
        };
        self.active.borrow_mut().push(active);
    }

    /// Ends the faults whose time is over.
    pub fn end_expired(&self, now: u64) {
        self.active.borrow_mut().retain(|it| it.until > now);
    }

    fn between(&self, (a, b): Endpoints) -> Vec<LinkFault> {
        let active = self.active.borrow();
        let here = active.iter().filter(|it| {
            let is_one_way = matches!(it.fault, LinkFault::Stalled | LinkFault::PortClosed);
            it.between == (a, b) || (it.between == (b, a) && !is_one_way)
        });
        here.map(|it| it.fault).collect()
    }
}

impl NetworkFaults for LinkFaults {
    fn write_outcome(&self, ends: Endpoints, bytes: usize) -> WriteOutcome {
        for fault in self.between(ends) {
            let mut random = self.random.borrow_mut();
            let chance = random.u8(..100);
            let (count, write_outcome): (fn(&mut _) -> &mut u64, _) = match fault {
                LinkFault::Late if chance < 12 => (
                    |it: &mut crate::coverage::Coverage| &mut it.messages_late,
                    WriteOutcome::Late(Duration::from_millis(random.u64(20..400))),
                ),
                LinkFault::AllLate(delay) => {
                    (|it| &mut it.messages_late, WriteOutcome::Late(delay))
                }
                LinkFault::Cut if chance < 6 => (
                    |it| &mut it.connections_cut,
                    WriteOutcome::Cut(random.usize(..bytes)),
                ),
                LinkFault::Silent if chance < 3 => {
                    (|it| &mut it.connections_silent, WriteOutcome::Swallowed)
                }
                LinkFault::SmallPacketsOnly if bytes >= PACKET_BYTES => {
                    (|it| &mut it.connections_silent, WriteOutcome::Swallowed)
                }
                LinkFault::Stalled => (|it| &mut it.connections_stalled, WriteOutcome::Swallowed),
                LinkFault::Rejected | LinkFault::PortClosed => {
                    (|it| &mut it.connections_cut, WriteOutcome::Cut(0))
                }
                _ => continue,
            };
            let mut facts = self.world.lock();
            *count(&mut facts.coverage) += 1;
            facts.note(|| {
                format!(
                    "{write_outcome:?} on a connection from {} to {}",
                    ends.0, ends.1
                )
            });
            return write_outcome;
        }
        WriteOutcome::Sent
    }

    fn packet_bytes(&self, from: IpAddr, to: IpAddr) -> Option<usize> {
        self.bandwidth.borrow().packet_bytes(from, to)
    }

    fn transmit(&self, from: IpAddr, to: IpAddr, bytes: usize) -> Duration {
        let now = Duration::from_millis(self.world.lock().now_ms);
        self.bandwidth.borrow_mut().transmit(now, from, to, bytes)
    }

    fn lookup_time(&self) -> Duration {
        Duration::from_millis(self.lookup_ms.get())
    }

    fn refuses(&self, ends: Endpoints) -> bool {
        let refuses = |fault| matches!(fault, LinkFault::Rejected | LinkFault::PortClosed);
        self.between(ends).into_iter().any(refuses)
    }

    fn chunk(&self, ends: Endpoints) -> usize {
        match self.between(ends).contains(&LinkFault::SmallReads) {
            true => self.random.borrow_mut().usize(1..64),
            false => usize::MAX,
        }
    }
}
