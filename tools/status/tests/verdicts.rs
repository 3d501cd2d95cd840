//! Checks the verdict against `verdicts.json`. `server/web-ui/test/verdict.test.js` runs the same
//! cases.
//!
//! A case lists members m1, m2 and so on, of which m1 is asked. Each has the table's `defaults`,
//! then the case's `all`, then its own fields. A case may also list what the user's `endpoints`
//! report, at the addresses e1, e2 and so on. Only the command compares those.

use keystead_checklist::{Checklist, Outcome};
use keystead_client::{Hash, Header};
use keystead_status::{
    Check, Cluster, Endpoint, Finding, Member, Metrics, Reachability, Subject, findings,
};
use serde::Deserialize;
use serde_json::{Map, Value};

type Fields = Map<String, Value>;

#[derive(Deserialize)]
struct Table {
    now: f64,
    defaults: Fields,
    cases: Vec<Case>,
}

#[derive(Deserialize)]
struct Case {
    name: String,
    #[serde(default)]
    all: Fields,
    members: Vec<Fields>,
    #[serde(default)]
    endpoints: Vec<Reported>,
    #[serde(default)]
    silent: Vec<String>,
    findings: Vec<Vec<String>>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Reported {
    cluster: u64,
    id: u64,
    /// The name under which the member lists itself.
    name: String,
    lists: Option<Vec<u64>>,
    leader: u64,
    term: u64,
    errors: Vec<String>,
    metrics: Vec<String>,
    hash: Option<u32>,
    compacted: i64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Facts {
    state: String,
    learner: bool,
    leader: u64,
    errors: Vec<String>,
    version: String,
    revision: i64,
    file: i64,
    used: i64,
    quota: i64,
    lag: u64,
    metrics: Option<Vec<String>>,
    /// Why its metrics are unknown.
    metrics_error: Option<String>,
}

fn member(id: u64, facts: Facts) -> Member {
    use Reachability::{Connected, Down, Silent, Unstarted, Up};
    let mut states = [Up, Connected, Silent, Down, Unstarted].into_iter();
    let state = states.find(|it| it.name() == facts.state).expect("a state");
    let status = keystead_client::Status {
        header: Header {
            member_id: id,
            revision: facts.revision,
            ..Header::default()
        },
        leader: facts.leader,
        errors: facts.errors,
        version: facts.version,
        db_size_bytes: facts.file,
        db_size_in_use_bytes: facts.used,
        db_size_quota_bytes: facts.quota,
        ..Default::default()
    };
    let metrics = facts.metrics.filter(|_| state == Up);
    Member {
        id,
        name: format!("m{id}"),
        urls: Vec::new(),
        is_learner: facts.learner,
        state,
        failure: None,
        status: (state == Up).then(|| status.into()),
        metrics: metrics.map(|lines| Metrics::parse(&lines.join("\n"))),
        lag_entries: (state == Up).then_some(facts.lag),
    }
}

fn endpoint((reported, number): (Reported, u64)) -> Endpoint {
    let status = keystead_client::Status {
        header: Header {
            cluster_id: reported.cluster,
            member_id: reported.id,
            revision: 42,
            ..Header::default()
        },
        leader: reported.leader,
        raft_term: reported.term,
        errors: reported.errors,
        ..Default::default()
    };
    let listed = |id| keystead_client::Member {
        id,
        name: reported.name.clone(),
        ..Default::default()
    };
    Endpoint {
        address: format!("e{number}"),
        status: status.into(),
        members: reported
            .lists
            .map(|ids| ids.into_iter().map(listed).collect()),
        metrics: Some(Metrics::parse(&reported.metrics.join("\n"))),
        hash: reported.hash.map(|hash| Hash {
            hash,
            compact_revision: reported.compacted,
            revision: 42,
            ..Hash::default()
        }),
    }
}

fn lines(finding: Finding) -> Vec<String> {
    let first = format!("{}: {}", finding.severity.name(), finding.sentence);
    let lines = [first].into_iter().chain(finding.advice);
    lines.chain(finding.commands).collect()
}

#[test]
fn the_verdict_is_that_of_the_table() {
    let table: Table = serde_json::from_str(include_str!("verdicts.json")).expect("the table");
    for case in table.cases {
        let mut checklist = Checklist::of([]);
        let members = case.members.into_iter().zip(1..).map(|(own, id)| {
            let layers = [table.defaults.clone(), case.all.clone(), own];
            let facts = Value::Object(layers.into_iter().flatten().collect());
            let facts: Facts = serde_json::from_value(facts).expect("a member");
            let check = Check {
                subject: Subject::Metrics,
                member: format!("m{id}"),
            };
            let error = facts.metrics_error.clone();
            checklist.record(check, error.map_or(Outcome::Confirmed, Outcome::Unknown));
            member(id, facts)
        });
        let members = Vec::from_iter(members);
        let status = members[0].status.clone().expect("m1 is up");
        let cluster = Cluster {
            status,
            members,
            endpoints: case.endpoints.into_iter().zip(1..).map(endpoint).collect(),
            silent: case.silent,
            checklist,
        };
        let found = findings(&cluster, table.now);
        let found = Vec::from_iter(found.into_iter().map(lines));
        assert_eq!(found, case.findings, "{}", case.name);
    }
}

#[test]
fn a_member_that_is_down_is_not_the_leader_although_its_follower_says_so() {
    let table: Table = serde_json::from_str(include_str!("verdicts.json")).expect("the table");
    let member = |id, state: &str| {
        let facts = serde_json::from_value(table.defaults.clone().into()).expect("a member");
        member(
            id,
            Facts {
                state: state.to_owned(),
                leader: 2,
                ..facts
            },
        )
    };
    for (state, leader) in [("up", Some(2)), ("connected", Some(2)), ("down", None)] {
        let cluster = Cluster {
            status: member(1, "up").status.expect("m1 is up"),
            members: vec![member(1, "up"), member(2, state)],
            endpoints: Vec::new(),
            silent: Vec::new(),
            checklist: Checklist::of([]),
        };
        assert_eq!(cluster.leader(), leader, "{state}");
    }
}
