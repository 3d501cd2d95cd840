//! The policy's invariants under random events.

use std::collections::BTreeSet;

use super::super::connections::MAX_CONNECTIONS;
use super::*;

/// An event about a recent dial or connection.
fn random_event(policy: &Policy) -> Event {
    fn any<T, const N: usize>(all: [T; N]) -> T {
        fastrand::choice(all).expect("it is not empty")
    }
    let open = fastrand::choice(&policy.open).map_or(policy.last_id, |it| it.id);
    let dial = fastrand::choice(&policy.dials).map_or(policy.last_id, |it| it.id);
    let need = any([Need::Call, Need::Renewal, Need::Move, Need::Session(TTL)]);
    let member = Member {
        cluster: 1,
        id: fastrand::u64(..3),
    };
    any([
        Event::Tick,
        if policy.needs(need) {
            Event::Ended(need)
        } else {
            Event::Began(need)
        },
        Event::Listed(policy.endpoints.addresses().cloned().collect()),
        Event::Accepted(dial),
        any([
            Event::Connected(dial),
            Event::DialFailed(dial, Unreachable::NoRoute),
        ]),
        any([Event::Ponged(open), Event::Unacknowledged(open)]),
        Event::Probed(
            open,
            any([Probe::Serves(member), Probe::OnlyMember, Probe::Failed]),
        ),
        Event::Responded(open, any([Proof::Responds, Proof::IsPrimary]), Some(member)),
        any([
            Event::Failed(open, any([Fault::Silent, Fault::Failed])),
            Event::Failed(open, any([Fault::NoLeader, Fault::WrongCluster])),
            Event::Closed(
                open,
                any([Closure::Idle, Closure::Broken, Closure::Retired]),
            ),
        ]),
    ])
}

#[test]
fn no_order_of_events_exceeds_a_limit_leaks_a_connection_or_strands_a_call() {
    for seed in (keystead_harness::seed()..).take(60) {
        println!("seed {seed}");
        fastrand::seed(seed);
        let hosts = (0..=seed % 6).flat_map(|it| Address::parse(&format!("10.0.0.{it}")));
        let mut policy = new_policy(hosts.collect());
        let mut running = BTreeSet::new();
        for _ in 0..1000 {
            let event = random_event(&policy);
            let (is_fault, before) = (matches!(event, Event::Failed(_, _)), policy.active());
            let now = policy.now + Duration::from_millis(1 << fastrand::u8(..15));
            for action in policy.handle(event, now) {
                match action {
                    Action::Dial(id, _) => assert!(running.insert(id)),
                    Action::Close(id) => assert!(running.remove(&id)),
                    Action::Ping(id) | Action::Probe(id, _) => {
                        assert!(running.contains(&id) && policy.dialled(id).is_none());
                    }
                    Action::List | Action::ReportTimeout(..) | Action::Explain(..) => {}
                }
            }

            assert_eq!(running.len(), policy.open.len() + policy.dials.len());
            assert!(policy.open.len() <= MAX_CONNECTIONS);
            assert!(policy.dials.len() <= 6, "docs/limits-clients.md states it");
            assert!(!is_fault || before.is_none_or(|(id, _)| running.contains(&id)));
            for address in policy.endpoints.addresses() {
                let dials = policy.dials.iter().filter(|it| it.address == *address);
                assert!(dials.count() <= 2);
            }
            let will_act =
                policy.next_tick() > Some(now) || matches!(policy.listing, Listing::Requested);
            assert!(will_act || policy.is_connected() || !policy.needs(Need::Call));
        }
    }
}
