//! A follower that misses entries. It must return no old data meanwhile (`reads`), and after a
//! snapshot it must behave as if it had applied them (`snapshots`, `revocations`).

mod exchange;
mod reads;
mod revocations;
mod snapshots;

use std::collections::HashMap;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use keystead_tests::{Cluster, Kind, eventually, free_address, newest_segment, oldest_segment};
use serde_json::Value;

use crate::routes::Route;
use exchange::{Exchange, Outcome, Transport};

/// A user, a method such as `KV/Put`, and a request in JSON. In requests and expected responses,
/// `<text>` stands for the text in base64. `PEER` is a peer URL at which no member listens.
type Call = (&'static str, &'static str, &'static str);

/// What a member logs when it receives a snapshot.
const SNAPSHOT_BEGINS: &str = "taking a snapshot";

/// The user root, with its role.
#[rustfmt::skip]
const ADD_ROOT: [Call; 2] = [
    ("root", "Auth/UserAdd", r#"{"name": "root", "password": "old"}"#),
    ("root", "Auth/UserGrantRole", r#"{"user": "root", "role": "root"}"#),
];

/// Three members, and the token of each user's last login.
struct Site {
    cluster: Cluster,
    leader: usize,
    /// The follower that misses entries.
    lagging: usize,
    tokens: HashMap<&'static str, String>,
    peer_url: String,
}

impl Site {
    async fn start(flags: &[&str]) -> Site {
        let common = [
            "--bcrypt-cost",
            "4",
            "--strict-reconfig-check=false",
            "--auto-disarm-nospace=false",
        ];
        let cluster = Cluster::start(Kind::Keystead, 3, &[&common[..], flags].concat()).await;
        let cluster = cluster.expect("only etcd may be missing");
        let leader = cluster.leader().await;
        Site {
            cluster,
            leader,
            lagging: (leader + 1) % 3,
            tokens: HashMap::new(),
            peer_url: format!("\"http://{}\"", free_address()),
        }
    }

    /// Makes calls that must succeed, through the member that led at the start.
    async fn change(&mut self, calls: &[Call]) {
        for &call in calls {
            let mut may_be_applied = false;
            let outcome = eventually(&format!("{call:?}"), async || {
                let outcome = self.open(self.leader, call, Transport::Grpc).next().await;
                may_be_applied |= outcome.is_unavailable();
                (!outcome.is_unavailable()).then_some(outcome)
            })
            .await;
            match outcome {
                Outcome::Response(text) if call.1 == "Auth/Authenticate" => {
                    let response: Value = serde_json::from_str(&text).expect("JSON");
                    let token = response["token"].as_str().expect("a token");
                    self.tokens.insert(call.0, token.to_owned());
                }
                Outcome::Response(_) => {}
                // The repetition of a change may be refused, for example because the user exists.
                refusal => assert!(may_be_applied, "{call:?}: {refusal:?}"),
            }
        }
    }

    /// Repeats a call until the member is available. Returns the first response, or the refusal.
    async fn ask(&self, member: usize, call: Call, transport: Transport) -> Outcome {
        eventually(&format!("m{member} to serve {call:?}"), async || {
            let outcome = self.open(member, call, transport).next().await;
            (!outcome.is_unavailable()).then_some(outcome)
        })
        .await
    }

    /// Waits until a member has applied all acknowledged changes. A call that waits while the
    /// member enables authentication is refused, because its token was ignored when it arrived.
    async fn until_current(&self, member: usize) {
        let read = ("root", "Auth/AuthStatus", "{}");
        let mut outcome = self.ask(member, read, Transport::Grpc).await;
        if outcome.shows("user name is empty") {
            outcome = self.ask(member, read, Transport::Grpc).await;
        }
        assert!(matches!(outcome, Outcome::Response(_)), "{outcome:?}");
    }

    /// A user who has not logged in sends no token.
    fn open(&self, member: usize, (user, method, request): Call, transport: Transport) -> Exchange {
        Exchange::begin(
            self.cluster.members()[member].address(),
            transport,
            Route::named(method).path,
            self.tokens.get(user).map(String::as_str),
            encoded(&request.replace("PEER", &self.peer_url)),
        )
    }
}

/// Repeats `fill` until the logs in these data directories have lost all their present entries, and
/// the next one. A member that is cut off then needs a snapshot.
async fn until_purged(data: [PathBuf; 2], fill: impl AsyncFn()) {
    let newest = data.each_ref().map(|it| newest_segment(it).expect("a log"));
    eventually("the logs to be purged", async || {
        fill().await;
        let is_purged = |(data, newest): (&PathBuf, u64)| oldest_segment(data) > Some(newest + 1);
        data.iter().zip(newest).all(is_purged).then_some(())
    })
    .await;
}

/// Replaces each `<text>` by a JSON string with the text in base64.
fn encoded(json: &str) -> String {
    let parts = json.split(['<', '>']).enumerate();
    let parts = parts.map(|(index, part)| match index % 2 {
        0 => part.to_owned(),
        _ => format!("\"{}\"", STANDARD.encode(part)),
    });
    parts.collect()
}
