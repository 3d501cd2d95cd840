//! Scripts of requests and registry changes, with the responses that each step causes.

use futures::FutureExt;
use keystead_catalog::{Catalog, Freshness, Instance, RegisteredService};
use keystead_client::Endpoint;
use prost::Message;
use tonic::Code;

use super::*;
use crate::messages::{Any, ClusterLoadAssignment, ErrorDetail, Listener};
use crate::quota::Quota;

fn open(shared: &Arc<Shared>) -> Result<Session, Status> {
    Session::open(shared.clone(), ([127, 0, 0, 1], 1).into())
}

fn request(kind: Kind, nonce: &str, names: &[&str]) -> DiscoveryRequest {
    DiscoveryRequest {
        type_url: kind.type_url().into(),
        response_nonce: nonce.trim_matches(['-', '!']).into(),
        error_detail: nonce.ends_with('!').then(ErrorDetail::default),
        resource_names: names.iter().map(|&it| it.into()).collect(),
        node: None,
    }
}

fn set(index: &mut Index, service: &str, addresses: &[&str]) {
    let instance = |address: &&str| Arc::new(Instance::new(&Endpoint::new(*address), true, 1));
    let instances = addresses.iter().map(instance).collect();
    index.status.freshness = Freshness::Current;
    index.replace(vec![RegisteredService::new(service.into(), instances)]);
}

fn describe(resource: Any) -> String {
    if resource.type_url != Kind::Assignment.type_url() {
        // A cluster has its name in the same field.
        return Listener::decode(resource.value).expect("it is valid").name;
    }
    let it = ClusterLoadAssignment::decode(resource.value).expect("it is valid");
    let count = it.endpoints.iter().flat_map(|it| &it.lb_endpoints).count();
    format!("{}={count}", it.cluster_name)
}

/// A step is `set SERVICE ADDRESS...` or `KIND NONCE NAME...`, where `!` rejects the nonce. A
/// response is its nonce and its names, each with the number of its endpoints.
fn check(script: &[(&str, &str)]) {
    let shared = Arc::new(Shared::default());
    shared.index.write().prefix = "s/".into();
    let mut session = open(&shared).expect("it is the first");
    for (step, expected) in script {
        let words = Vec::from_iter(step.split(' '));
        let is_awake = match Kind::ALL.iter().find(|it| format!("{it:?}") == words[0]) {
            Some(&kind) => session
                .receive(request(kind, words[1], &words[2..]))
                .is_ok(),
            None => {
                while session.changed().now_or_never().is_some() {}
                set(&mut shared.index.write(), words[1], &words[2..]);
                session.changed().now_or_never().is_some()
            }
        };
        let mut sent = Vec::new();
        while is_awake && let Some(response) = session.take_response() {
            sent.push(response.nonce);
            sent.extend(response.resources.into_iter().map(describe));
        }
        assert_eq!(sent.join(" "), *expected, "{step}");
    }
    let outbox = Arc::downgrade(&session.outbox);
    drop(session);
    assert_eq!(outbox.strong_count(), 0, "the index keeps a subscriber");
}

#[test]
fn no_assignment_is_sent_before_its_host_names_are_known() {
    check(&[
        ("set named host:1", ""),
        ("Assignment - s/named s/unknown", "1 s/unknown=0"),
        ("set unknown 10.0.0.1:1", "2 s/unknown=1"),
    ]);
}

#[test]
fn a_new_cluster_is_followed_by_the_assignment_that_the_client_has_already() {
    check(&[
        ("set a 10.0.0.1:1", ""),
        ("Assignment - s/a s/c", "1 s/a=1 s/c=0"),
        ("Cluster -", "2 s/a 3 s/a=1"),
        ("set b 10.0.0.1:1", "4 s/a s/b"),
        ("set c no-port", "5 s/a s/b s/c 6 s/c=0"),
    ]);
}

#[test]
fn only_a_change_causes_a_response() {
    check(&[
        ("set a 10.0.0.1:1", ""),
        ("Assignment from-another-stream s/a", "1 s/a=1"),
        ("Assignment 1 s/a", ""),
        ("set a 10.0.0.1:1 http://10.0.0.1:1 10.0.0.2 unix:a", ""),
        ("set b 10.0.0.1:1", ""),
        ("Assignment 1 s/a s/b", "2 s/b=1"),
        ("Assignment 2! s/a s/b", ""),
        ("set b", "3 s/b=0"),
        ("Assignment 3", ""),
        ("set a", ""),
    ]);
}

#[test]
fn a_stale_request_gets_no_response_but_its_names_count() {
    check(&[
        ("set a", ""),
        ("Assignment - s/a", "1 s/a=0"),
        ("set a 10.0.0.1:1", "2 s/a=1"),
        ("Assignment 1", ""),
        ("Assignment 1 s/a", ""),
        ("Assignment 2 s/a", "3 s/a=1"),
    ]);
}

#[test]
fn listeners_and_clusters_are_sent_whole() {
    check(&[
        ("set a 10.0.0.1:1", ""),
        ("Listener -", "1"),
        ("Listener 1 s/a short", "2 s/a short"),
        ("Listener 2 s/a s/b", "3 s/a s/b"),
        ("Cluster -", "4 s/a"),
        ("set a 10.0.0.2:1", ""),
        ("set b 10.0.0.1:1", "5 s/a s/b"),
        ("Cluster 5 * s/c", "6 s/a s/b s/c"),
        ("set a", "7 s/b s/c"),
        ("Cluster 7", ""),
        ("set b", ""),
    ]);
}

#[test]
fn a_stream_that_ends_returns_its_quotas() {
    let quotas = Quotas {
        streams: Quota::new("streams", 2),
        subscriptions: Quota::new("subscriptions", 2),
    };
    let shared = Arc::new(Shared {
        quotas,
        ..Shared::default()
    });
    for _ in 0..2 {
        let [mut first, mut second] = [(); 2].map(|()| open(&shared).expect("there is room"));
        assert!(open(&shared).is_err_and(|it| it.code() == Code::ResourceExhausted));
        for names in [["a", "b"], ["c", "d"]] {
            assert!(first.receive(request(Kind::Cluster, "", &names)).is_ok());
        }
        assert!(second.receive(request(Kind::Cluster, "", &["a"])).is_err());
    }
}
