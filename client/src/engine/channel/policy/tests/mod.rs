//! Drives a policy without I/O: its rules one at a time, and its invariants under random events.

mod random;
mod rules;

use std::cell::RefCell;
use std::net::SocketAddr;

use super::*;

const TTL: Duration = Duration::from_secs(10);

/// A policy whose actions succeed or fail at once.
struct Script {
    policy: Policy,
    /// The member behind an address. `None` is a closed port.
    member_at: fn(&Address) -> Option<u64>,
    /// What a host name resolves to.
    found: Vec<SocketAddr>,
    dialled: Vec<(Instant, Address)>,
    pings: usize,
}

thread_local! {
    /// Seeds the policies of a test, which has a thread of its own.
    static SEEDS: RefCell<Rng> = RefCell::new(Rng::with_seed(keystead_harness::seed()));
}

fn new_policy(addresses: Vec<Address>) -> Policy {
    let options = PolicyOptions {
        dial_timeout: DialTimeout::Default,
        keeps_spare: true,
    };
    Policy::new(
        addresses,
        options,
        SEEDS.with_borrow_mut(Rng::fork),
        Instant::now(),
    )
}

fn address(number: u64) -> Address {
    Address::parse(&format!("m{number}")).expect("it is valid")
}

fn own_member(address: &Address) -> Option<u64> {
    address.name()[1..].parse().ok()
}

fn secs(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn dual_stack() -> Vec<SocketAddr> {
    let texts = ["[::1]:1", "[::2]:1", "10.0.0.1:1", "10.0.0.2:1"];
    texts.map(|it| it.parse().expect("it is valid")).into()
}

impl Script {
    fn new(endpoints: u64, member_at: fn(&Address) -> Option<u64>) -> Script {
        let addresses = (0..endpoints).map(address).collect();
        Script {
            policy: new_policy(addresses),
            member_at,
            found: dual_stack()[..1].into(),
            dialled: Vec::new(),
            pings: 0,
        }
    }

    /// A client that has had a session for ten seconds.
    fn holder(endpoints: u64, member_at: fn(&Address) -> Option<u64>) -> Script {
        let mut script = Script::new(endpoints, member_at);
        script.call();
        script.tell(Event::Began(Need::Session(TTL)));
        script.pass(secs(10));
        script
    }

    fn tell(&mut self, event: Event) {
        for action in self.policy.handle(event, self.policy.now) {
            match action {
                Action::List => self.tell(Event::Listed(
                    self.policy.endpoints.addresses().cloned().collect(),
                )),
                Action::Dial(id, _) => self.dial(id),
                Action::Ping(id) => {
                    self.pings += 1;
                    self.tell(Event::Ponged(id));
                }
                Action::Probe(id, _) => self.tell(Event::Probed(
                    id,
                    self.member(id).map_or(Probe::Failed, Probe::Serves),
                )),
                Action::ReportTimeout(..) | Action::Close(_) | Action::Explain(..) => {}
            }
        }
    }

    fn dial(&mut self, id: Id) {
        self.tell(Event::Resolved(id, self.found.clone()));
        let address = self.policy.dialled(id).expect("it runs").clone();
        self.dialled.push((self.policy.now, address.clone()));
        if (self.member_at)(&address).is_none() {
            return self.tell(Event::DialFailed(id, Unreachable::ClosedPort));
        }
        self.tell(Event::Accepted(id));
        self.tell(Event::Connected(id));
    }

    fn member(&self, id: Id) -> Option<Member> {
        let id = (self.member_at)(&self.policy.open[self.policy.position(id)?].address)?;
        Some(Member { cluster: 1, id })
    }

    fn active(&self) -> Id {
        self.policy.active().expect("it has a connection").0
    }

    fn call(&mut self) {
        self.tell(Event::Began(Need::Call));
        self.tell(Event::Ended(Need::Call));
        self.tell(Event::Responded(
            self.active(),
            Proof::IsPrimary,
            self.member(self.active()),
        ));
    }

    fn pass(&mut self, time: Duration) {
        let end = self.policy.now + time;
        while let Some(tick) = self.policy.next_tick().filter(|it| *it <= end) {
            self.policy.now = tick;
            self.tell(Event::Tick);
        }
        self.policy.now = end;
    }

    /// Every member refuses ten calls a second. Returns the number of dials.
    fn lose_leader_for(&mut self, time: Duration) -> usize {
        self.dialled.clear();
        self.tell(Event::Began(Need::Call));
        for _ in 0..time.as_millis() / 100 {
            self.tell(Event::Failed(self.active(), Fault::NoLeader));
            self.pass(Duration::from_millis(100));
        }
        self.tell(Event::Ended(Need::Call));
        self.dialled.len()
    }
}
