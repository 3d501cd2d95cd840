//! The service registry: this client and Go's resolver find registered endpoints. An endpoint is removed with its owner
//! and registered again after its session was lost.

use std::process::{Command, Stdio};
use std::time::Duration;

use keystead_client::serde_json::json;
use keystead_client::{
    Client, Endpoint, Loss, Pick, Process, Register, Registration, RegistrationState, Resolver,
};
use keystead_tests::{Server, oracle};
use tokio::time::timeout;

use super::{TIMEOUT, eventually, on_each};

fn connect(server: &Server) -> Client {
    super::client(server).with_deadline(TIMEOUT)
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
async fn withdrawing_a_replaced_registration_keeps_the_newer_one() {
    on_each(async |server| {
        let (old, new) = (connect(server), connect(server));
        let endpoint = || Endpoint::new("10.0.0.1:80");
        let before = old.register("services/api", endpoint()).await;
        let before = before.expect("registered");
        let after = new.register("services/api", endpoint()).await;
        let after = after.expect("registered");
        before
            .withdraw()
            .await
            .expect("the key belongs to the newer registration");
        assert!(
            new.get(after.key().clone())
                .await
                .expect("a read")
                .is_some()
        );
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

        // The server loses all its data. The client registers again, and the resolver finds the endpoint again.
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
        // The Go program registers 10.0.0.2:80, waits until it finds the endpoint above, and exits when that is
        // withdrawn.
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
