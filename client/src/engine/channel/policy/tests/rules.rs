//! The policy's rules, one at a time.

use std::collections::{HashSet, VecDeque};

use super::super::endpoints::Role;
use super::*;

#[test]
fn only_a_session_that_lasts_has_a_spare() {
    let mut script = Script::new(3, own_member);
    script.call();
    script.pass(secs(600));
    script.tell(Event::Began(Need::Session(TTL)));
    script.pass(Duration::from_millis(1999));
    assert_eq!(script.dialled.len(), 1);

    script.pass(secs(600));
    assert_eq!((script.dialled.len(), script.policy.open.len()), (2, 2));
    assert_ne!(script.policy.open[1].member, script.policy.active_member());

    script.tell(Event::Ended(Need::Session(TTL)));
    script.pass(secs(48));
    assert_eq!(
        (script.policy.open.len(), script.policy.next_tick()),
        (1, None)
    );
}

#[test]
fn the_search_for_a_spare_ends_where_only_one_member_can_be_reached() {
    let same_member = Script::holder(1, |_| Some(0));
    let closed_ports = Script::holder(3, |it| own_member(it).filter(|it| *it == 0));
    for mut script in [same_member, closed_ports] {
        script.pass(secs(600));
        assert_eq!(
            (script.policy.open.len(), script.policy.next_tick()),
            (1, None)
        );
    }
}

#[test]
fn a_crash_moves_the_client_to_its_spare_and_the_next_one_comes_later() {
    let mut script = Script::holder(3, own_member);
    let spare = script.policy.open[1].id;
    script.tell(Event::Closed(script.active(), Closure::Broken));
    assert_eq!(script.policy.choose(Need::Renewal, false), Some(spare));
    assert_eq!(
        script.policy.choose(Need::Call, true),
        None,
        "it may be dead"
    );

    assert_eq!(script.lose_leader_for(Duration::from_millis(900)), 0);
    script.call();
    script.pass(secs(58));
    assert_eq!((script.active(), script.dialled.len()), (spare, 0));
    script.pass(secs(400));
    assert_eq!(script.policy.open.len(), 2);
}

#[test]
fn after_a_fault_the_search_for_a_spare_leaves_the_handshakes_to_others_for_a_minute() {
    let mut script = Script::holder(1, |_| Some(0));
    script.tell(Event::Failed(script.active(), Fault::NoLeader));
    script.call();
    script.dialled.clear();
    script.pass(secs(59));
    assert_eq!(script.dialled.len(), 0);
}

#[test]
fn a_renewal_is_not_repeated_before_the_client_can_send_it_elsewhere() {
    let mut script = Script::holder(3, own_member);
    script.dialled.clear();
    script.tell(Event::Failed(script.active(), Fault::Silent));
    script.tell(Event::Began(Need::Renewal));
    let hedge = script.policy.hedge(secs(5), script.policy.now);
    script.pass(hedge.delay);
    assert_eq!(script.dialled.len(), 1);
}

#[test]
fn the_last_moments_of_a_lease_cause_no_burst_of_renewals() {
    let policy = Script::holder(3, own_member).policy;
    let (mut remaining, mut renewals) = (secs(1), 0);
    while remaining > Duration::from_millis(1) {
        remaining = remaining.saturating_sub(policy.hedge(remaining, policy.now).delay);
        renewals += 1;
    }
    assert!(renewals <= 4, "{renewals} renewals in a second");
}

#[test]
fn a_failover_reads_the_endpoints_again_before_its_first_dial() {
    let mut script = Script::new(3, own_member);
    script.call();
    let (active, now) = (script.active(), script.policy.now);
    script
        .policy
        .handle(Event::Closed(active, Closure::Broken), now);
    assert_eq!(
        script.policy.handle(Event::Began(Need::Call), now),
        [Action::List]
    );
}

#[test]
fn a_silent_connection_to_the_only_reachable_member_gets_another_at_once() {
    let mut script = Script::holder(3, |it| own_member(it).filter(|it| *it == 0));
    script.tell(Event::Failed(script.active(), Fault::Silent));
    script.tell(Event::Began(Need::Renewal));
    assert!(script.policy.is_connected());
}

#[test]
fn a_cut_off_member_that_still_responds_does_not_delay_the_dial() {
    for proof in [Proof::Responds, Proof::HadLeader] {
        let mut script = Script::holder(3, own_member);
        let (cut_off, hedge) = (
            script.active(),
            script.policy.hedge(secs(6), script.policy.now),
        );
        script.dialled.clear();
        script.tell(Event::RenewalLate(hedge));
        script.tell(Event::Failed(cut_off, Fault::Silent));
        script.tell(Event::Began(Need::Renewal));

        script.pass(secs(2));
        script.tell(Event::Responded(cut_off, proof, None));
        script.tell(Event::Failed(cut_off, Fault::NoLeader));
        script.pass(secs(2));
        assert!(!script.dialled.is_empty(), "{proof:?}");
    }
}

#[test]
fn local_reads_do_not_bring_a_holder_back_to_a_member_that_breaks_off_renewals() {
    let mut script = Script::holder(3, own_member);
    let failed = script.active();
    script.tell(Event::Failed(failed, Fault::Failed));
    script.tell(Event::Responded(failed, Proof::Responds, None));
    assert_ne!(script.active(), failed);
}

#[test]
fn responses_that_keep_being_late_cause_about_one_ping_per_second() {
    let mut script = Script::holder(3, own_member);
    script.tell(Event::Began(Need::Call));
    for _ in 0..200 {
        script.tell(Event::Failed(script.active(), Fault::Silent));
        script.pass(Duration::from_millis(100));
    }
    assert!(script.pings <= 6 + 20, "{} pings in 20 s", script.pings);
}

#[test]
fn a_member_that_has_restarted_does_not_wait_for_the_backoff_of_another() {
    for _ in 0..10 {
        let mut script = Script::new(2, own_member);
        script.call();
        script.lose_leader_for(secs(60));
        script.member_at = |it| own_member(it).filter(|it| *it == 0);
        script.lose_leader_for(secs(40));

        script.member_at = own_member;
        script.lose_leader_for(secs(5));
        assert!(script.dialled.iter().any(|(_, it)| it.name() == "m1"));
    }
}

#[test]
fn a_dial_that_was_overtaken_is_repeated_before_the_one_that_overtook_it() {
    let hosts = ["10.0.0.1", "10.0.0.2"].map(|it| Address::parse(it).expect("it is valid"));
    let mut policy = new_policy(hosts.to_vec());
    let mut handle = |event, pause| {
        let actions = policy.handle(event, policy.now + pause);
        actions.into_iter().find_map(|it| match it {
            Action::Dial(id, address) => Some((id, address)),
            _ => None,
        })
    };
    let listed = || Event::Listed(hosts.to_vec());
    handle(Event::Began(Need::Call), secs(0));
    let (slow, _) = handle(listed(), secs(0)).expect("a dial");
    let (_, overtaken) = handle(listed(), secs(1)).expect("a dial alongside it");

    handle(Event::Connected(slow), secs(1));
    handle(Event::Failed(slow, Fault::NoLeader), secs(0));
    assert_eq!(handle(listed(), secs(5)).expect("a dial").1, overtaken);
}

#[test]
fn a_new_connection_that_refuses_gets_a_moment_before_the_next_member_is_dialled() {
    let mut script = Script::new(3, own_member);
    script.tell(Event::Began(Need::Call));
    script.tell(Event::Failed(script.active(), Fault::NoLeader));
    assert_eq!(script.dialled.len(), 1);
    script.pass(Duration::from_millis(25));
    assert_eq!(script.dialled.len(), 2);
}

#[test]
fn a_lasting_outage_dials_the_endpoints_in_turn() {
    let mut script = Script::new(5, own_member);
    script.call();
    assert!(script.lose_leader_for(secs(300)) > 15);
    for round in script.dialled.windows(5) {
        let members = HashSet::<_>::from_iter(round.iter().map(|(_, it)| own_member(it)));
        assert_eq!(members.len(), 5);
    }
}

#[test]
fn a_proxy_that_closes_every_connection_does_not_postpone_the_dials_of_another_address() {
    let (hanging, mut policy) = (address(0), new_policy(vec![address(0), address(1)]));
    let mut events = VecDeque::from([Need::Session(TTL), Need::Call].map(Event::Began));
    let (end, mut last_dial) = (policy.now + secs(120), policy.now);
    while policy.now < end {
        let (event, now) = match events.pop_front() {
            Some(event) => (event, policy.now),
            None => (Event::Tick, policy.next_tick().expect("a call waits")),
        };
        assert!(now < last_dial + secs(32));
        for action in policy.handle(event, now) {
            match action {
                Action::List => events.push_back(Event::Listed(vec![address(0), address(1)])),
                Action::Dial(id, address) => {
                    events.extend([
                        Event::Resolved(id, dual_stack()[..1].into()),
                        Event::Accepted(id),
                    ]);
                    match address.is_same_endpoint(&hanging) {
                        true => last_dial = now,
                        false => events.push_back(Event::DialFailed(id, Unreachable::Handshake)),
                    }
                }
                _ => {}
            }
        }
    }
}

#[test]
fn behind_a_load_balancer_refusing_connections_are_replaced_at_the_pace_of_the_backoff() {
    let mut script = Script::holder(1, |_| Some(0));
    assert!((3..=8).contains(&script.lose_leader_for(secs(3))));
    script.lose_leader_for(secs(30));
    assert!((4..=8).contains(&script.lose_leader_for(secs(64))));
}

#[test]
fn a_long_outage_does_not_delay_the_dial_after_a_restart() {
    for closure in [Closure::Idle, Closure::Broken, Closure::Retired] {
        let mut script = Script::holder(1, |_| Some(0));
        script.lose_leader_for(secs(60));
        while let Some((id, _)) = script.policy.active() {
            script.tell(Event::Closed(id, closure));
        }
        script.tell(Event::Began(Need::Call));
        script.pass(TTL / 20);
        assert!(script.policy.is_connected(), "{closure:?}");
    }
}

#[test]
fn a_server_that_fails_at_once_gets_few_handshakes() {
    for is_closing in [false, true] {
        let mut script = Script::new(1, |_| Some(0));
        script.tell(Event::Began(Need::Call));
        for _ in 0..600 {
            match script.policy.active() {
                Some((id, _)) if is_closing => script.tell(Event::Closed(id, Closure::Retired)),
                Some((id, _)) => {
                    script.tell(Event::Responded(id, Proof::Responds, None));
                    script.tell(Event::Failed(id, Fault::Failed));
                }
                None => {}
            }
            script.pass(Duration::from_millis(100));
        }
        // A server that closes its connections may have restarted, so its backoff is the shorter one.
        let limit = if is_closing { 60 } else { 13 };
        assert!(script.dialled.len() <= limit, "{}", script.dialled.len());
    }
}

#[test]
fn a_standby_that_serves_a_watch_between_refusals_earns_no_further_burst() {
    let mut script = Script::new(3, own_member);
    for _ in 0..10 {
        script.tell(Event::Began(Need::Call));
        for _ in 0..50 {
            script.tell(Event::Failed(script.active(), Fault::WrongCluster));
            script.pass(Duration::from_millis(100));
        }
        let watched = script.active();
        script.tell(Event::Failed(watched, Fault::Silent));
        script.tell(Event::Responded(watched, Proof::HadLeader, None));
        script.tell(Event::Ended(Need::Call));
        script.pass(secs(9));
    }
    let handshakes = script.dialled.len();
    assert!(handshakes <= 3 + 6 + 140 / 7, "{handshakes} in 140 s");
}

#[test]
fn idle_time_does_not_add_to_the_backoff() {
    let mut script = Script::new(1, |_| Some(0));
    for _ in 0..3 {
        assert!(script.lose_leader_for(secs(2)) >= 3);
        assert_eq!(script.policy.open.len(), 1);
        script.pass(secs(60));
    }
}

#[test]
fn a_spare_outlasts_one_refused_probe() {
    let mut script = Script::holder(3, own_member);
    script.member_at = |_| None;
    for open in [2, 1] {
        script.pass(secs(48));
        assert_eq!(script.policy.open.len(), open);
    }
}

#[test]
fn every_endpoint_is_tried_before_any_is_tried_again_and_standbys_last() {
    let mut script = Script::new(6, |_| None);
    for standby in [0, 2, 4].map(address) {
        script
            .policy
            .endpoints
            .update(&standby, |it| it.role = Role::WrongCluster);
    }
    script.tell(Event::Began(Need::Call));
    let members = Vec::from_iter(script.dialled.iter().filter_map(|(_, it)| own_member(it)));
    assert_eq!(HashSet::<_>::from_iter(&members).len(), 6);
    assert!(members.iter().map(|it| it % 2).eq([1, 1, 1, 0, 0, 0]));
}

#[test]
fn the_clients_of_a_failed_member_spread_over_the_others() {
    let moves = (0..500).map(|_| {
        let mut script = Script::new(3, own_member);
        script.call();
        script.tell(Event::Closed(script.active(), Closure::Broken));
        script.pass(secs(60));
        script.call();
        [0, 1].map(|index| own_member(&script.dialled[index].1))
    });
    let moves = HashSet::<_>::from_iter(moves);
    assert!(moves.len() == 6 && moves.iter().all(|[from, to]| from != to));
}

#[test]
fn a_goaway_leads_to_the_others_then_back_and_last_to_a_silent_endpoint() {
    let mut script = Script::new(3, |it| own_member(it).filter(|it| *it == 0));
    script.call();
    let silent = script
        .policy
        .endpoints
        .all
        .iter_mut()
        .find(|it| it.address.name() == "m2");
    silent.expect("it is listed").record.unanswered = Some(script.policy.now);
    script.member_at = |_| None;
    script.dialled.clear();
    script.tell(Event::Closed(script.active(), Closure::Retired));
    script.tell(Event::Began(Need::Move));
    assert!(
        script
            .dialled
            .iter()
            .map(|(_, it)| it.name())
            .eq(["m1", "m0", "m2"])
    );
}

#[test]
fn a_client_returns_to_the_member_that_has_replaced_its_first() {
    let mut script = Script::new(3, own_member);
    script.call();
    script.tell(Event::Closed(script.active(), Closure::Broken));
    script.member_at = |it| own_member(it).map(|id| id + 3);
    script.call();
    script.pass(secs(300));
    assert_eq!(script.policy.open[0].address, script.dialled[0].1);
}

#[test]
fn the_addresses_of_a_name_are_tried_in_random_order_with_alternating_families() {
    let firsts = (0..100).map(|_| {
        let mut script = Script::new(1, |_| None);
        script.found = dual_stack();
        script.tell(Event::Began(Need::Call));
        let dialled = Vec::from_iter(script.dialled.iter().filter_map(|(_, it)| it.resolved));
        assert!(
            dialled
                .iter()
                .map(SocketAddr::is_ipv4)
                .eq([false, true, false, true])
        );
        assert_eq!(script.policy.endpoints.names().count(), 1);
        dialled[0]
    });
    assert_eq!(firsts.collect::<HashSet<_>>().len(), 2);
}

#[test]
fn a_refusal_at_one_address_does_not_hide_the_handshake_error_at_another() {
    let mut endpoints = Script::new(1, own_member).policy.endpoints;
    endpoints.resolve(&address(0), &dual_stack(), &[], &mut Rng::with_seed(0));
    let [ipv6, ipv4] = [0, 3].map(|it| address(0).at(dual_stack()[it]));
    endpoints.update(&ipv4, |it| it.unreachable = Some(Unreachable::Handshake));
    assert!(endpoints.is_explained_by(&ipv4, Unreachable::Handshake));
    assert!(!endpoints.is_explained_by(&ipv6, Unreachable::ClosedPort));
}

#[test]
fn pauses_between_failed_dials_grow_to_what_the_sessions_can_afford() {
    for (need, limit) in [(Need::Call, secs(2)), (Need::Session(TTL), TTL / 20)] {
        let mut script = Script::new(1, |_| None);
        script.tell(Event::Began(need));
        script.tell(Event::Began(Need::Call));
        script.pass(secs(60));
        let pauses = Vec::from_iter(script.dialled.windows(2).map(|it| it[1].0 - it[0].0));
        assert!(pauses[0] <= Duration::from_millis(25));
        assert!(
            pauses[12..]
                .iter()
                .all(|it| (limit / 2..=limit).contains(it)),
            "{pauses:?}"
        );
    }
}
