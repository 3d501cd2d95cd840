//! Tables of the calls that wait and of those that are refused.

use keystead_raft::Condition::Hung;

use super::*;

fn call(library: Library) -> Metadata {
    Metadata {
        library,
        ..Metadata::default()
    }
}

#[test]
fn during_a_fault_that_may_be_brief_only_clients_that_repeat_a_call_are_refused() {
    use Needs::{Events, Primary};
    use State::{Detached, Evicting, Leaderless, Stale, Superseded, Withdrawn};
    let callers = [
        call(Library::Clientv3),
        call(Library::Keystead),
        call(Library::GrpcGo),
        call(Library::Grpc),
        Metadata {
            through_gateway: true,
            ..Metadata::default()
        },
        Metadata {
            require_leader: true,
            ..Metadata::default()
        },
    ];
    #[rustfmt::skip]
    let cases = [
        //                         flag    Go     ours   proxy  Java   JSON   hasleader
        (Leaderless,      Primary, false, [false, true,  true,  true,  true,  false]),
        (Leaderless,      Events,  false, [true,  true,  true,  true,  true,  false]),
        (Leaderless,      Primary, true,  [false, true,  false, true,  false, false]),
        (Leaderless,      Events,  true,  [false, true,  false, true,  true,  false]),
        (Detached,        Events,  false, [true,  true,  true,  true,  true,  false]),
        (Superseded,      Events,  false, [true,  true,  true,  true,  true,  false]),
        (Withdrawn(Hung), Events,  false, [false, false, true,  true,  true,  false]),
        (Stale(Hung),     Primary, false, [false, false, true,  true,  true,  false]),
        (Evicting(Hung),  Primary, false, [false; 6]),
    ];
    for (state, needs, prefer_failover, expected) in cases {
        let config = Config {
            prefer_failover,
            ..Config::default()
        };
        let waiting = callers
            .each_ref()
            .map(|it| waits(&config, state, needs, it));
        assert_eq!(waiting, expected, "{state:?}, {needs:?}, {prefer_failover}");
    }
}

#[test]
fn the_attempts_of_a_go_call_last_until_its_deadline() {
    let config = Config::default();
    for state in [
        State::Leaderless,
        State::Withdrawn(Hung),
        State::Stale(Hung),
    ] {
        for deadline_secs in [1, 5, 90] {
            let mut metadata = call(Library::Clientv3);
            let left = (0..100).try_fold(Duration::from_secs(deadline_secs), |left, _| {
                metadata.timeout = Some(left);
                let refused = refusal(&config, state, Needs::Primary, &metadata);
                assert_eq!(refused.status.message, GO_REPEATS);
                left.checked_sub(refused.pause)
            });
            assert_eq!(left, None, "{state:?}, {deadline_secs} s");
        }
    }
}
