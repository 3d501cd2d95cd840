//! A client whose endpoints name two clusters finds the one that accepts writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use keystead_client::{Client, ConnectOptions, Credentials, Kind, Outcome};
use keystead_proto::etcdserverpb::{self, AuthenticateResponse, MemberListResponse, PutResponse};

use crate::member::{Call, Member, Reply, eventually, say};

const BY_ROLE: Reply = Reply::Fail(9, "etcdserver: rpc not supported for learner");
const BY_ALARM: Reply = Reply::Fail(15, "etcdserver: corrupt cluster");

fn client(members: [&Member; 2]) -> Client {
    let mut options = ConnectOptions::new(members.map(Member::url));
    options.call.deadline = Duration::from_secs(60);
    Client::lazy(options).expect("the URLs are valid")
}

#[tokio::test]
async fn a_write_waits_for_the_standby_of_a_stopped_source() {
    for stopped in [BY_ROLE, BY_ALARM] {
        let source = Member::start(move |_| stopped.clone()).await;
        let asked = AtomicUsize::new(0);
        let standby = Member::start(move |_| match asked.fetch_add(1, Ordering::Relaxed) {
            0..2 => BY_ROLE,
            _ => say(&PutResponse::default()),
        })
        .await;
        client([&source, &standby])
            .put("k", "v")
            .await
            .expect("the standby was promoted");
    }
}

#[tokio::test]
async fn a_corrupt_cluster_is_reported_after_each_endpoint_was_asked() {
    let members = [
        Member::start(|_| BY_ALARM).await,
        Member::start(|_| BY_ALARM).await,
    ];
    let error = client(members.each_ref())
        .put("k", "v")
        .await
        .expect_err("the alarm");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::Corrupt, Outcome::NotApplied)
    );
    assert_eq!(
        members
            .iter()
            .map(|member| member.calls("Put").len())
            .sum::<usize>(),
        2
    );
}

#[tokio::test]
async fn the_member_list_of_a_demoted_cluster_does_not_hide_the_other_cluster() {
    let demoted = Member::start(|_| BY_ROLE).await;
    let listed = MemberListResponse {
        header: None,
        members: vec![etcdserverpb::Member {
            name: "old".into(),
            client_urls: vec![demoted.url()],
            ..Default::default()
        }],
    };
    let configured = Member::start(move |call| match call.method.as_str() {
        "MemberList" => say(&listed),
        _ => say(&PutResponse::default()),
    })
    .await;
    let client = client([&configured, &configured]);
    assert_eq!(client.sync_endpoints().await.expect("a list").len(), 1);
    client.put("k", "v").await.expect("the configured endpoint");
    assert!(!demoted.calls("Put").is_empty());
}

#[tokio::test]
async fn a_token_is_replaced_when_another_cluster_leaves_its_call_unanswered() {
    let logins = Arc::new(AtomicUsize::new(0));
    let script = || {
        let (logins, is_issuer) = (logins.clone(), AtomicBool::new(false));
        move |call: &Call| match call.method.as_str() {
            "Authenticate" => {
                logins.fetch_add(1, Ordering::Relaxed);
                is_issuer.store(true, Ordering::Relaxed);
                say(&AuthenticateResponse {
                    header: None,
                    token: "letters.99".into(),
                })
            }
            _ if logins.load(Ordering::Relaxed) > 1 => say(&PutResponse::default()),
            _ if is_issuer.load(Ordering::Relaxed) => BY_ROLE,
            _ => Reply::Silence,
        }
    };
    let members = [Member::start(script()).await, Member::start(script()).await];
    let mut options = ConnectOptions::new(members.each_ref().map(Member::url));
    options.credentials = Some(Credentials::new("root", "pw"));
    options.call.deadline = Duration::from_secs(1);
    let client = Client::lazy(options).expect("the URLs are valid");
    eventually("a write", async || client.put("k", "v").await.ok()).await;
}
