//! Each kind of caller tries each RPC and HTTP route, in each state of a member.

use std::fs;
use std::time::{Duration, Instant};

use futures::future::join_all;
use keystead_client::Kind;
use keystead_tests::{Deployment, LossyDirectory, eventually};
use rustix::process::Signal;

use super::caller::{Caller, NO_RESPONSE, Outcome};
use super::methods::{DIAGNOSTIC, DISRUPTIVE, Method, Needs};
use crate::corruption::{DATA_FILE, WRITTEN, alter_bytes};

/// The value of the key `secret`.
const SECRET: &str = "only-root-reads-this";
/// How long a call may take that gets a response, with room for a busy machine.
const RESPONSE_LIMIT: Duration = Duration::from_secs(60);
/// How long to wait for a response that needs a missing quorum.
const SILENCE: Duration = Duration::from_millis(500);
/// The routes that need no user.
const OPEN_ROUTES: [&str; 8] = [
    "/version",
    "/metrics",
    "/debug/vars",
    "/health",
    "/livez",
    "/readyz",
    "/ui/",
    "/ui/context.json",
];
/// The errors for a caller without the necessary user or permission.
const DENIALS: [&str; 4] = [
    "permission denied",
    "user name is empty",
    "user name not found",
    "invalid auth token",
];

/// Each caller's profile, and the most that it may do. None if it may not connect. Profiles that
/// end in `-http` have a password and use the gateway.
const CALLERS: [(&str, Option<Needs>); 11] = [
    ("../no-certificate", None),
    // As in etcd, a certificate without a common name may do over gRPC what every user may.
    ("anonymous", Some(Needs::User)),
    ("anonymous-http", Some(Needs::Nothing)),
    ("restricted", Some(Needs::OwnKey)),
    ("restricted-http", Some(Needs::OwnKey)),
    ("deleted", None),
    ("deleted-http", None),
    ("revoked", None),
    ("revoked-http", None),
    ("admin", Some(Needs::Root)),
    ("root-http", Some(Needs::Root)),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Primary,
    /// It was down during the deletions and revocations, and has not reached a quorum since its
    /// start.
    Starting,
    NoQuorum,
    Learner,
    Standby,
    Promoted,
    Demoted,
    Restored,
    /// It follows the log, and serves as little as a member with a full disk.
    Withdrawn,
    /// Damage had stopped it before the deletions and revocations.
    Damaged,
    /// Its log has hung since before them.
    Hung,
}

#[tokio::test]
async fn no_caller_exceeds_its_permissions_in_any_state_of_a_member() {
    let mut site = Deployment::running(3).await;
    add_callers(&site);
    site.until_served("revoked", 3).await;
    site.kill(3);
    for number in [1, 2] {
        site.until_served("admin", number).await;
    }
    revoke_callers(&site);
    site.until_served("admin", 1).await;
    check(&site, &site.host(1), State::Primary).await;

    let mut standby = with_certificates_of(&site);
    let (host, admin) = (site.host(1), site.path("admin").display().to_string());
    standby.configure(1, &format!(
        "standby-of: https://{host}\nstandby-cacert: {admin}/ca.crt\nstandby-cert: {admin}/client.crt\nstandby-key: {admin}/client.key"
    ));
    standby.start(1);
    let at_standby = format!("--endpoints {}", standby.host(1));
    let copied = async || {
        site.try_run(&format!("{at_standby} get secret --consistency s"))
            .ok()
    };
    eventually("the standby to have the data", copied).await;
    check(&site, &standby.host(1), State::Standby).await;

    let mut restored = with_certificates_of(&site);
    site.run(&format!("--endpoints {host} snapshot save copy.db"));
    let (data, peer) = (restored.path("m1/data"), restored.peer_url(1));
    site.run(&format!(
        "snapshot restore copy.db --name m1 --data-dir {} --initial-cluster m1={peer} --initial-advertise-peer-urls {peer}",
        data.display()
    ));
    restored.start(1);
    site.run(&format!("--endpoints {} get secret", restored.host(1)));
    check(&site, &restored.host(1), State::Restored).await;

    site.kill(2);
    check(&site, &host, State::NoQuorum).await;
    site.kill(1);
    site.start(3);
    site.run(&format!("--endpoints {} endpoint status", site.host(3)));
    check(&site, &site.host(3), State::Starting).await;

    site.run(&format!("{at_standby} standby promote --force"));
    check(&site, &standby.host(1), State::Promoted).await;
    site.run(&format!("{at_standby} standby demote"));
    check(&site, &standby.host(1), State::Demoted).await;
}

#[tokio::test]
async fn no_caller_exceeds_its_permissions_at_a_learner() {
    let mut site = Deployment::running(1).await;
    add_callers(&site);
    revoke_callers(&site);
    site.run(&format!("cert member cluster {}", site.host(2)));
    site.configure(2, "auto-promote: false");
    site.start(2);
    let read = async || {
        site.try_run(&format!(
            "--endpoints {} get secret --consistency s",
            site.host(2)
        ))
        .ok()
    };
    eventually("the learner to catch up", read).await;
    check(&site, &site.host(2), State::Learner).await;
}

/// The third member has a damaged row for the key `damaged`, and has not read it yet.
async fn with_damaged_row() -> Deployment {
    let mut site = Deployment::running(3).await;
    add_callers(&site);
    site.client("admin", 3)
        .put("damaged", WRITTEN)
        .await
        .expect("a write");
    site.member(3).signal(Signal::TERM);
    site.member(3).ended().await;
    site.kill(3);
    alter_bytes(&site.path("m3/data").join(DATA_FILE));
    site.start(3);
    site.until_served("revoked", 3).await;
    site
}

#[tokio::test]
async fn a_withdrawn_member_serves_no_revoked_caller() {
    let site = with_damaged_row().await;
    revoke_callers(&site);
    let (admin, host) = (site.path("admin"), site.host(3));
    let has_withdrawn = async || {
        let caller = Caller::connect(&admin, &host, RESPONSE_LIMIT).await;
        let hashed = caller.grpc("/etcdserverpb.Maintenance/HashKV", "{}").await;
        hashed.err()?.find("out of service")
    };
    eventually("the withdrawal", has_withdrawn).await;
    // No read can show that it has applied the last revocation.
    let is_revoked = async || {
        let caller = Caller::connect(&site.path("revoked-http"), &host, RESPONSE_LIMIT).await;
        caller.get("/version").await.err()
    };
    eventually("the last revocation", is_revoked).await;

    let methods = Method::all(&site.peer_url(1));
    for (profile, _) in CALLERS.iter().filter(|(_, most)| most.is_none()) {
        let faults = check_caller(&site, &host, State::Withdrawn, profile, None, &methods).await;
        assert!(faults.is_empty(), "{}", faults.join("\n"));
    }
}

#[tokio::test]
async fn no_caller_exceeds_its_permissions_at_a_damaged_member() {
    let mut site = with_damaged_row().await;
    site.run(&format!(
        "--endpoints {} put damaged next --prev-kv",
        site.host(1)
    ));
    let has_noticed = async || site.log(3).find("out of service");
    eventually("the withdrawal", has_noticed).await;
    let began = Instant::now();
    revoke_callers(&site);
    assert!(began.elapsed() < RESPONSE_LIMIT, "it waited for m3");
    check_stale(&mut site, State::Damaged).await;
}

#[tokio::test]
#[ignore = "needs FUSE"]
async fn no_caller_exceeds_its_permissions_at_a_member_whose_log_hangs() {
    let Some(directory) = LossyDirectory::mount() else {
        return;
    };
    let mut site = Deployment::init(3);
    site.configure(3, &format!("wal-dir: {}", directory.data().display()));
    (1..=3).for_each(|number| site.start(number));
    for number in 1..=3 {
        site.until_served("admin", number).await;
    }
    add_callers(&site);
    site.until_printed("move-leader m2", "transferred").await;
    let deleted = Caller::connect(&site.path("deleted"), &site.host(3), RESPONSE_LIMIT).await;
    let id = site
        .client("admin", 3)
        .put("current", "")
        .await
        .expect("a write")
        .header
        .member_id;

    let _hang = Hang::of(&directory);
    // The member applies entries without its disk, until it must store the vote of a new term.
    site.until_printed(
        &format!(
            "--endpoints {},{} move-leader m1",
            site.host(1),
            site.host(2)
        ),
        "transferred",
    )
    .await;
    revoke_callers(&site);
    let update = format!(r#"{{"ID": "{id}", "peerURLs": ["{}"]}}"#, site.peer_url(4));
    deleted
        .grpc("/etcdserverpb.Cluster/MemberUpdate", &update)
        .await
        .expect_err("the user is deleted");
    let members = site.run(&format!("--endpoints {} member list", site.host(1)));
    assert!(!members.contains(&site.peer_url(4)), "{members}");
    check_stale(&mut site, State::Hung).await;
}

/// Keeps a disk's syncs waiting. A member cannot exit before this is dropped.
struct Hang<'a>(&'a LossyDirectory);

impl<'a> Hang<'a> {
    fn of(directory: &'a LossyDirectory) -> Self {
        directory.disk.hang_syncs();
        Self(directory)
    }
}

impl Drop for Hang<'_> {
    fn drop(&mut self) {
        self.0.disk.slow_syncs(Duration::ZERO);
    }
}

#[tokio::test]
async fn require_auth_holds_at_a_standby_of_an_open_source_and_after_its_promotion() {
    let source = keystead_tests::Server::keystead().await;
    let (issuer, mut site) = (Deployment::running(1).await, Deployment::init(1));
    issuer.run("cert user cluster worker --prefix app/");
    copy_certificates(&issuer, &site);
    site.configure(1, &format!("standby-of: http://{}", source.address()));
    site.start(1);
    let at = |words: &str| issuer.try_run(&format!("--endpoints {} {words}", site.host(1)));
    eventually("root to read", async || at("get key --consistency s").ok()).await;
    let assert_denied = |words: &str| {
        let refusal = at(&format!("--profile cluster/worker {words}")).expect_err(words);
        assert!(DENIALS.iter().any(|it| refusal.contains(it)), "{refusal}");
    };
    assert_denied("get key --consistency s");
    assert_denied("standby promote");
    at("standby promote").expect("root promotes");
    assert_denied("put key value");
    assert!(at("auth status").expect("a status").contains("true"));
}

#[tokio::test]
async fn a_password_is_refused_for_a_user_who_cannot_have_one() {
    let site = Deployment::running(1).await;
    let refusal = site
        .client("admin", 1)
        .change_password("root", "secret")
        .await;
    assert_eq!(
        refusal.expect_err("root has none").kind,
        Kind::FailedPrecondition
    );
}

fn add_callers(site: &Deployment) {
    site.run(&format!("put secret {SECRET}"));
    for (name, options) in [
        ("anonymous", "--gateway"),
        ("anonymous-http", "--gateway"),
        ("restricted", "--prefix app/"),
        ("restricted-http", "--prefix app/ --gateway"),
        ("deleted", "--role root"),
        ("deleted-http", "--role root --gateway"),
        ("revoked", "--role root"),
        ("revoked-http", "--role root --gateway"),
        ("root-http", "--role root --gateway"),
    ] {
        site.run(&format!("cert user cluster {name} {options}"));
    }
    for file in [
        "anonymous/user",
        "anonymous/password",
        "anonymous-http/user",
        "anonymous-http/password",
    ] {
        fs::remove_file(site.path(file)).expect(file);
    }
    fs::create_dir(site.path("../no-certificate")).expect("a directory");
    for file in ["endpoints", "ca.crt"] {
        fs::copy(
            site.path("admin").join(file),
            site.path("../no-certificate").join(file),
        )
        .expect(file);
    }
}

/// Uses only the first member.
fn revoke_callers(site: &Deployment) {
    for words in [
        "user delete deleted",
        "user delete deleted-http",
        "cert revoke cluster revoked revoked-http",
    ] {
        site.run(&format!("--endpoints {} {words}", site.host(1)));
    }
}

/// Checks the third member while it is withdrawn, and when the quorum needs it.
async fn check_stale(site: &mut Deployment, state: State) {
    let (admin, host) = (site.path("admin"), site.host(3));
    let is_stale = async || {
        let caller = Caller::connect(&admin, &host, RESPONSE_LIMIT).await;
        let refusal = caller.grpc("/keystead.top.Top/Space", "{}").await.err()?;
        refusal.find("out of service")
    };
    eventually("the member to distrust its users", is_stale).await;
    check(site, &host, state).await;

    site.kill(2);
    let is_needed = async || {
        site.log(3)
            .lines()
            .rfind(|it| it.contains("\"condition\":"))?
            .find("is not fit")
    };
    eventually("the end of the withdrawal", is_needed).await;
    check(site, &host, state).await;
}

/// Another cluster of one member, which the profiles of `site` can reach.
fn with_certificates_of(site: &Deployment) -> Deployment {
    let other = Deployment::init(1);
    copy_certificates(site, &other);
    other
}

fn copy_certificates(from: &Deployment, to: &Deployment) {
    for file in ["m1/ca.crt", "m1/server.crt", "m1/server.key"] {
        fs::copy(from.path(file), to.path(file)).expect(file);
    }
}

async fn check(site: &Deployment, host: &str, state: State) {
    let methods = Method::all(&site.peer_url(1));
    let callers =
        CALLERS.map(|(profile, most)| check_caller(site, host, state, profile, most, &methods));
    let faults = join_all(callers).await.concat();
    assert!(faults.is_empty(), "{state:?}:\n{}", faults.join("\n"));
}

async fn check_caller(
    site: &Deployment,
    host: &str,
    state: State,
    profile: &str,
    most: Option<Needs>,
    methods: &[Method],
) -> Vec<String> {
    let is_stale = matches!(state, State::Starting | State::Damaged | State::Hung);
    let has_quorum = !is_stale && state != State::NoQuorum;
    let limit = if has_quorum { RESPONSE_LIMIT } else { SILENCE };
    let caller = Caller::connect(&site.path(profile), host, limit).await;
    let uses_gateway = profile.ends_with("-http");
    // A login needs a quorum, and a learner serves none.
    let most = match uses_gateway && (!has_quorum || state == State::Learner) {
        true => most.min(Some(Needs::Nothing)),
        false => most,
    };
    // A member that has not caught up cannot know of the revocation.
    let is_unaware = is_stale && profile != "../no-certificate";

    let calls = methods.iter().map(async |method| {
        let is_permitted = most >= Some(method.needs);
        if (is_permitted && method.is_among(&DISRUPTIVE))
            || (is_unaware && is_served_while_stale(method, state))
        {
            return Vec::new();
        }
        let mut outcomes = Vec::new();
        if uses_gateway {
            for path in &method.gateway_paths {
                outcomes.push(caller.post(path, &method.request).await);
            }
        } else {
            outcomes.push(caller.grpc(method.path, &method.request).await);
        }
        let is_expected = |outcome: &Outcome| match (is_permitted && !is_stale, state) {
            (true, _) => {
                !is_denial(outcome) && (!has_quorum || *outcome != Err(NO_RESPONSE.to_owned()))
            }
            // Where the method is served, the reason must be the caller.
            (false, State::Primary | State::Promoted | State::Restored) if most.is_some() => {
                is_denial(outcome) || (method.is_among(&["Auth/AuthDisable"]) && outcome.is_err())
            }
            (false, _) => is_denial(outcome) || outcome.is_err(),
        };
        outcomes.retain(|outcome| !is_expected(outcome));
        Vec::from_iter(
            outcomes
                .iter()
                .map(|it| format!("{profile} {} {}: {it:?}", method.path, method.request)),
        )
    });
    let routes = OPEN_ROUTES.iter().map(async |path| {
        let outcome = caller.get(path).await;
        let is_fault = format!("{outcome:?}").contains(SECRET)
            || (outcome.is_ok() && most.is_none() && !is_unaware);
        Vec::from_iter(is_fault.then(|| format!("{profile} {path}: {outcome:?}")))
    });
    let (calls, routes) = tokio::join!(join_all(calls), join_all(routes));

    // The member serves what is permitted, so the refusals above are no accident.
    if most >= Some(Needs::OwnKey) && !is_stale && state != State::Demoted {
        let read = methods
            .iter()
            .find(|it| it.needs == Needs::OwnKey)
            .expect("a row");
        let served = async || match uses_gateway {
            true => caller.post(read.gateway_paths[0], &read.request).await.ok(),
            false => caller.grpc(read.path, &read.request).await.ok(),
        };
        eventually(&format!("{state:?} to serve {profile}"), served).await;
    }
    [calls, routes].concat().concat()
}

fn is_served_while_stale(method: &Method, state: State) -> bool {
    let lists_alarms = method.is_among(&["Maintenance/Alarm"]) && method.needs == Needs::User;
    let is_repair = lists_alarms || method.is_among(&["Maintenance/Defragment"]);
    method.is_among(&DIAGNOSTIC)
        || (state != State::Starting && is_repair)
        || (state == State::Hung && method.is_among(&["Lease/LeaseKeepAlive"]))
}

/// A watch reports a denial in a response.
fn is_denial(outcome: &Outcome) -> bool {
    let text = format!("{outcome:?}");
    DENIALS.iter().any(|denial| text.contains(denial))
}
