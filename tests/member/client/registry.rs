//! The service registry: this client and Go's resolver find registered endpoints. An endpoint is
//! removed with its owner and registered again after its session was lost.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};
use std::time::Duration;

use keystead_client::serde_json::json;
use keystead_client::{
    Client, Endpoint, EventKind, KeyRange, Loss, Notice, Pick, Process, Put, Range, Register,
    Registration, RegistrationState, Resolve, Resolver, Watch,
};
use keystead_tests::{Link, Relay, Server, metric, oracle};
use tokio::time::timeout;

use super::watch::copy_directory;
use super::{TIMEOUT, client_of, eventually, keys_below, on_each};

pub(super) const ADDRESS: &str = "10.0.0.1:80";
pub(super) const KEY: &str = "services/api/10.0.0.1:80";

pub(super) fn connect(server: &Server) -> Client {
    super::client(server).with_deadline(TIMEOUT)
}

/// A registration whose lease outlasts every pause of the test.
pub(super) fn lasting(service: &'static str, address: &str) -> Register {
    Register {
        ttl: Duration::from_secs(600),
        ..Register::new(service, Endpoint::new(address))
    }
}

pub(super) async fn register(client: &Client, service: &'static str) -> Registration {
    let registered = client.register_with(lasting(service, ADDRESS)).await;
    registered.expect("registered")
}

pub(super) fn is_registered(registration: &Registration) -> bool {
    matches!(registration.state(), RegistrationState::Registered { .. })
}

pub(super) async fn wait_for_state(registration: &Registration, state: RegistrationState) {
    eventually(&format!("{state:?}"), async || {
        (registration.state() == state).then_some(())
    })
    .await;
}

/// Waits until a healthy registration watches its key: it reacts when the key is overwritten and
/// when it is free.
pub(super) async fn wait_for_watch(operator: &Client, registration: &Registration) {
    let key = std::str::from_utf8(registration.key()).expect("it is text");
    operator.put(key.to_owned(), "").await.expect("written");
    eventually("a further key", async || {
        (keys_below(operator, key).await == 2).then_some(())
    })
    .await;
    operator.delete(key.to_owned()).await.expect("deleted");
    eventually("the key", async || {
        operator.get(key.to_owned()).await.ok()?
    })
    .await;
}

/// The addresses that a resolver has, separated by spaces.
fn addresses(resolver: &Resolver) -> String {
    let endpoints = resolver.endpoints().expect("the resolver is open");
    let addresses = endpoints.iter().map(|endpoint| endpoint.address.clone());
    addresses.collect::<Vec<_>>().join(" ")
}

async fn wait_for_addresses(resolver: &Resolver, expected: &str) {
    eventually(expected, async || {
        (addresses(resolver) == expected).then_some(())
    })
    .await;
}

/// The lease of a registration's key.
async fn lease(client: &Client, registration: &Registration) -> i64 {
    let kv = client.get(registration.key().clone()).await;
    kv.expect("a read").expect("it exists").lease
}

/// Waits until the endpoint is registered again, and returns why its session was lost.
async fn registered_again(registration: &Registration, mut state: RegistrationState) -> Loss {
    loop {
        let next = timeout(TIMEOUT, registration.changed(state)).await;
        state = next.expect("in time").expect("it is still registered");
        assert_ne!(state, RegistrationState::Removed);
        if let RegistrationState::Registered { after, .. } = state {
            return after.expect("it was registered before");
        }
    }
}

#[tokio::test]
async fn registered_endpoints_are_found_and_picked_in_turn_until_they_are_withdrawn() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let api = other
            .resolve("services/api")
            .await
            .expect("the keys are readable");
        assert_eq!(
            api.pick(Pick::RoundRobin).expect("the resolver is open"),
            None
        );
        let first = Endpoint {
            metadata: json!({"zone": "a", "weight": 3}),
            ..Endpoint::new("10.0.0.1:80")
        };
        let one = client.register("services/api", first.clone()).await;
        let one = one.expect("registered");
        let two = client.register("services/api", Endpoint::new("10.0.0.2:80"));
        let two = two.await.expect("registered");
        let other_service = client.register("services/api2", Endpoint::new("10.0.0.3:80"));
        let _other_service = other_service.await.expect("registered");
        // The resolver ignores values that are not endpoints.
        client.put("services/api/junk", "{").await.expect("written");
        wait_for_addresses(&api, "10.0.0.1:80 10.0.0.2:80").await;
        assert_eq!(api.endpoints().expect("the resolver is open")[0], first);
        assert_eq!(
            lease(&client, &one).await,
            lease(&client, &two).await,
            "they share a session"
        );

        let pick = |pick| {
            api.pick(pick)
                .expect("the resolver is open")
                .expect("there is an endpoint")
                .address
        };
        let turns: Vec<_> = (0..4).map(|_| pick(Pick::RoundRobin)).collect();
        assert_eq!(turns[0], turns[2]);
        assert_eq!(turns[1], turns[3]);
        assert_ne!(turns[0], turns[1]);
        eventually("two different random picks", async || {
            (pick(Pick::Random) != pick(Pick::Random)).then_some(())
        })
        .await;

        let seen = api.endpoints().expect("the resolver is open");
        one.withdraw().await.expect("withdrawn");
        let now = timeout(TIMEOUT, api.changed(&seen)).await;
        let now = now
            .expect("the change is reported in time")
            .expect("the resolver is open");
        assert_eq!(*now, [Endpoint::new("10.0.0.2:80")]);
        drop(two);
        wait_for_addresses(&api, "").await;
    })
    .await;
}

#[tokio::test]
async fn an_address_stays_without_a_gap_while_any_of_its_registrations_lives() {
    on_each(async |server| {
        let (observer, doomed, shared) = (connect(server), connect(server), connect(server));
        let api = observer.resolve("services/api").await.expect("readable");
        let history = observer
            .watch(Watch::new(KeyRange::prefix("services/")))
            .await;
        let history = history.expect("readable");
        let first = register(&doomed, "services/api").await;
        register(&observer, "services/api")
            .await
            .withdraw()
            .await
            .expect("withdrawn");
        let mut siblings = Vec::new();
        for _ in 0..3 {
            siblings.push(register(&shared, "services/api").await);
        }
        let newest = Endpoint {
            metadata: json!("newest"),
            ..Endpoint::new(ADDRESS)
        };
        let last = Register {
            endpoint: newest.clone(),
            ..lasting("services/api", ADDRESS)
        };
        let last = shared.register_with(last).await.expect("registered");
        let state = last.state();
        api.cache().sync().await.expect("in time");
        assert_eq!(*api.endpoints().expect("open"), [newest]);
        assert_eq!(keys_below(&observer, "services/").await, 5);

        // The holder of the plain key dies without a word, and its lease ends.
        let dead = lease(&observer, &first).await;
        doomed.close();
        observer.revoke(dead).await.expect("revoked");
        let plain_key = async || observer.get(KEY).await.expect("a read");
        eventually("the plain key", plain_key).await;
        for sibling in siblings {
            sibling.withdraw().await.expect("withdrawn");
        }
        eventually("the plain key", plain_key).await;
        assert_eq!(keys_below(&observer, "services/").await, 1);
        assert_eq!(last.state(), state);

        let end = observer.put("services/end", "").await.expect("written");
        let mut keys = BTreeSet::new();
        while let Some(notice) = timeout(TIMEOUT, history.next())
            .await
            .expect("in time")
            .expect("open")
        {
            let Notice::Events {
                revision, events, ..
            } = notice
            else {
                continue;
            };
            if revision == end.header.revision {
                break;
            }
            for event in events {
                match event.kind {
                    EventKind::Put => keys.insert(event.kv.key),
                    EventKind::Delete => keys.remove(&event.kv.key),
                };
            }
            assert!(!keys.is_empty(), "a gap at revision {revision}");
        }
        last.withdraw().await.expect("withdrawn");
        assert_eq!(keys_below(&observer, "services/api").await, 0);
    })
    .await;
}

#[tokio::test]
async fn a_deleted_key_is_reported_and_stays_deleted() {
    on_each(async |server| {
        let (client, operator) = (connect(server), connect(server));
        let first = register(&client, "services/api").await;
        let second = register(&client, "services/api").await;
        let third = register(&client, "services/api").await;
        let keys = operator.range(Range::new(KeyRange::prefix(KEY))).await;
        let third_key = keys.expect("a read").kvs[2].key.clone();
        operator.delete(third_key).await.expect("deleted");
        wait_for_state(&third, RegistrationState::Removed).await;
        operator.delete(KEY).await.expect("deleted");
        wait_for_state(&first, RegistrationState::Removed).await;
        eventually("the plain key", async || {
            operator.get(KEY).await.expect("a read")
        })
        .await;
        first.withdraw().await.expect("withdrawn");
        assert!(is_registered(&second));
        assert_eq!(keys_below(&operator, KEY).await, 1);

        operator.delete(KEY).await.expect("deleted");
        wait_for_state(&second, RegistrationState::Removed).await;
        assert_eq!(keys_below(&operator, KEY).await, 0);
    })
    .await;
}

#[tokio::test]
async fn a_registration_outlives_a_client_that_overwrites_its_key() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let registration = register(&client, "services/api").await;
        let (state, own) = (registration.state(), lease(&other, &registration).await);
        let value = json!({"Addr": ADDRESS, "Metadata": {"weight": 0}}).to_string();
        other.put(KEY, value.clone()).await.expect("written");
        eventually("a further key", async || {
            (keys_below(&other, KEY).await == 2).then_some(())
        })
        .await;
        other.delete(KEY).await.expect("deleted");
        let kv = eventually("the plain key", async || {
            other.get(KEY).await.expect("a read")
        })
        .await;
        assert_eq!((kv.lease, registration.state()), (own, state));

        // An edit that keeps the lease does not change the key's owner.
        let edit = Put {
            ignore_lease: true,
            ..Put::new(KEY, value)
        };
        other.put_with(edit).await.expect("written");
        registration.withdraw().await.expect("withdrawn");
        assert_eq!(keys_below(&other, KEY).await, 0);
    })
    .await;
}

#[tokio::test]
async fn a_deletion_during_an_interruption_is_not_undone() {
    on_each(async |server| {
        let relay = Relay::before(server.address()).await;
        let client = client_of([relay.address()]).with_deadline(TIMEOUT);
        let operator = connect(server);
        let registration = register(&client, "services/api").await;
        // `wait_for_watch` ends with a write. If its response were lost, the key would return.
        eventually("the watch", async || {
            let watchers = metric(server.address(), "etcd_debugging_mvcc_watcher_total").await;
            (watchers > 0.0).then_some(())
        })
        .await;
        relay.set(Link::Refuse);
        operator.delete(KEY).await.expect("deleted");
        relay.set(Link::Open);
        wait_for_state(&registration, RegistrationState::Removed).await;
    })
    .await;
}

#[tokio::test]
async fn a_key_that_a_restore_has_undone_is_written_again() {
    on_each(async |server| {
        let client = connect(server);
        // The backup has the lease, so the session survives.
        let _earlier = register(&client, "earlier").await;
        let (data, backup) = (
            server.directory().join("data"),
            server.directory().join("backup"),
        );
        server.kill();
        copy_directory(&data, &backup);
        server.restart().await;
        let registration = register(&client, "services/api").await;
        wait_for_watch(&client, &registration).await;
        server.kill();
        std::fs::remove_dir_all(&data).expect("the directory exists");
        copy_directory(&backup, &data);
        server.restart().await;
        eventually("the key", async || client.get(KEY).await.ok()?).await;
        assert!(is_registered(&registration));
    })
    .await;
}

#[tokio::test]
async fn an_exact_resolver_and_the_list_of_services_tell_nested_services_apart() {
    on_each(async |server| {
        let client = connect(server);
        let mut registrations = Vec::new();
        for (service, address) in [
            ("svc/api", "a:1"),
            ("svc/api", "http://b/c"),
            ("svc/api/admin", "d:1"),
        ] {
            let registered = client.register_with(lasting(service, address)).await;
            registrations.push(registered.expect("registered"));
        }
        client
            .put("svc/api/named-in-go", r#"{"Addr":"e:1"}"#)
            .await
            .expect("written");
        client.put("svc/junk/a:1", "{").await.expect("written");
        let wide = client.resolve("svc/api").await.expect("readable");
        assert_eq!(addresses(&wide), "a:1 d:1 http://b/c e:1");
        let exact = client.resolve_exact("svc/api").await.expect("readable");
        assert_eq!(addresses(&exact), "a:1 http://b/c e:1");

        let services = client.services("svc/").await.expect("a read");
        let counts: Vec<_> = services
            .iter()
            .map(|it| (&it.name[..], it.healthy.len()))
            .collect();
        assert_eq!(counts, [(&b"svc/api"[..], 3), (b"svc/api/admin", 1)]);
        assert_eq!(
            client.service("svc/api").await.expect("a read"),
            services[0]
        );
        assert_eq!(
            client.services("svc/api/").await.expect("a read"),
            services[1..]
        );
    })
    .await;
}

#[tokio::test]
async fn a_resolver_prefers_its_zone_until_a_failure_is_reported() {
    on_each(async |server| {
        let client = connect(server);
        for (address, zone) in [("a:1", "far"), ("b:1", "near")] {
            let value = json!({"Addr": address, "Metadata": {"zone": zone}});
            client
                .put(format!("api/{address}"), value.to_string())
                .await
                .expect("written");
        }
        let resolve = Resolve {
            zone: Some("near".to_owned()),
            avoid_for: Duration::MAX,
            ..Resolve::new("api")
        };
        let api = client.resolve_with(resolve).await.expect("readable");
        let picks = || {
            [0; 2].map(|_| {
                api.pick(Pick::RoundRobin)
                    .expect("open")
                    .expect("one")
                    .address
            })
        };
        assert_eq!(picks(), ["b:1", "b:1"]);
        api.clone().report_failure("b:1");
        assert_eq!(picks(), ["a:1", "a:1"]);
        assert_eq!(addresses(&api), "a:1 b:1");
        client.delete("api/a:1").await.expect("deleted");
        api.cache().sync().await.expect("in time");
        assert_eq!(picks(), ["b:1", "b:1"]);
    })
    .await;
}

#[tokio::test]
async fn a_registration_is_repeated_after_its_session_was_lost_and_reports_the_reason() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let register = Register {
            // Longer than even a slow restart.
            ttl: Duration::from_secs(18),
            ..Register::new("services/api", Endpoint::new("10.0.0.1:80"))
        };
        let registration = client.register_with(register).await.expect("registered");
        let api = other
            .resolve("services/api")
            .await
            .expect("the keys are readable");
        assert_eq!(addresses(&api), "10.0.0.1:80");

        let seen = registration.state();
        let revoked = lease(&other, &registration).await;
        other.revoke(revoked).await.expect("revoked");
        assert_eq!(registered_again(&registration, seen).await, Loss::Revoked);
        assert_ne!(lease(&other, &registration).await, revoked);
        wait_for_addresses(&api, "10.0.0.1:80").await;

        // The server loses all its data. The client registers again, and the resolver finds the
        // endpoint again.
        let seen = registration.state();
        server.kill();
        let data = server.directory().join("data");
        std::fs::remove_dir_all(data).expect("it can be removed");
        server.restart().await;
        assert_eq!(registered_again(&registration, seen).await, Loss::Forgotten);
        wait_for_addresses(&api, "10.0.0.1:80").await;
        let late = Endpoint::new("10.0.0.2:80");
        let late = other.register("services/api", late).await;
        let _late = late.expect("registered");
        wait_for_addresses(&api, "10.0.0.1:80 10.0.0.2:80").await;
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn go_and_rust_find_each_others_endpoints() {
    let Some(program) = oracle("concurrency") else {
        return;
    };
    on_each(async |server| {
        let client = connect(server);
        let own = Endpoint {
            metadata: json!({"language": "rust", "tags": ["<a>", "b&c"]}),
            ..Endpoint::new("10.0.0.1:80")
        };
        let registration = client.register("services/api", own).await;
        let registration = registration.expect("registered");
        let api = client
            .resolve("services/api")
            .await
            .expect("the keys are readable");
        // The Go program registers 10.0.0.2:80, waits until it finds the endpoint above, and exits
        // when that is withdrawn.
        let endpoint = format!("http://{}", server.address());
        let mut go = Command::new(&program)
            .args(["-endpoint", &endpoint, "-register", "services/api"])
            .stderr(Stdio::inherit())
            .spawn()
            .expect("the Go program can be run");
        wait_for_addresses(&api, "10.0.0.1:80 10.0.0.2:80").await;
        let from_go = api.endpoints().expect("the resolver is open")[1].clone();
        assert_eq!(
            from_go.metadata,
            json!({"language": "go", "tags": ["<a>", "b&c"]})
        );
        // This client writes the same bytes for the same endpoint, and then its process.
        let value = client.get("services/api/10.0.0.2:80").await;
        let value = value.expect("a read").expect("registered").value;
        let again = client
            .register("copies", from_go)
            .await
            .expect("registered");
        let copy = client.get(again.key().clone()).await;
        let copy = copy.expect("a read").expect("registered").value;
        assert!(copy.starts_with(value.strip_suffix(b"}").expect("it is an object")));
        let process = Process::of(&copy).expect("the client names it");
        assert_eq!(process.pid, std::process::id());

        // The Go program writes this key when it has found the endpoint.
        eventually("Go to find the endpoint", async || {
            client.get("found-by-go").await.expect("a read").map(|_| ())
        })
        .await;
        registration.withdraw().await.expect("withdrawn");
        let status = tokio::task::spawn_blocking(move || go.wait()).await;
        let status = status.expect("no panic").expect("it can be waited for");
        assert!(status.success(), "{status}");
        wait_for_addresses(&api, "").await;
    })
    .await;
}
