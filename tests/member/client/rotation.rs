//! What takes a healthy endpoint out of a caller's rotation: maintenance, a removal, and tags.

use std::process::Stdio;
use std::time::Duration;

use keystead_client::RegistrationState::{Failing, Lost, Removed};
use keystead_client::serde_json::json;
use keystead_client::{
    Access, Check, Client, Endpoint, KeyRange, Kind, MaintenanceTarget, Permission, Pick, Put,
    Range, Register, Registration, Resolver,
};
use keystead_tests::{Link, Relay, oracle};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use super::health_checks::as_user;
use super::registry::{ADDRESS, KEY, connect, is_registered, lasting, register, wait_for_state};
use super::{TIMEOUT, client_of, eventually, keys_below, on_each, on_each_with};

fn instance(address: &str) -> MaintenanceTarget {
    MaintenanceTarget::Instance {
        service: "services/api".into(),
        address: address.to_owned(),
    }
}

fn host(host: &str) -> MaintenanceTarget {
    MaintenanceTarget::Host {
        prefix: "services/".into(),
        host: host.to_owned(),
    }
}

fn addresses(resolver: &Resolver) -> Vec<String> {
    let endpoints = resolver.endpoints().expect("it is open");
    endpoints.iter().map(|it| it.address.clone()).collect()
}

/// The healthy addresses of all services.
async fn in_rotation(client: &Client) -> Vec<String> {
    addresses(&client.resolve("services").await.expect("readable"))
}

async fn wait_for_return(registration: &Registration) {
    eventually("the endpoint's return", async || {
        is_registered(registration).then_some(())
    })
    .await;
}

#[tokio::test]
async fn an_instance_stays_out_through_a_lost_lease_and_a_restart_until_its_maintenance_ends() {
    on_each(async |server| {
        let (client, operator) = (connect(server), connect(server));
        let first = register(&client, "services/api").await;
        let lease = operator
            .get(KEY)
            .await
            .expect("a read")
            .expect("a key")
            .lease;
        let target = instance(ADDRESS);
        let started = operator.start_maintenance(&target, "bad disk").await;
        let started = started.expect("started");
        assert_eq!((started.covered.len(), started.unaware.len()), (1, 0));
        assert!(in_rotation(&operator).await.is_empty());
        wait_for_state(&first, Failing).await;
        let reason = first.failure().expect("it is out").reason;
        assert_eq!(reason, "in maintenance: bad disk");

        let reasons = async || keys_below(&operator, "services/api#failing/").await;
        operator.revoke(lease).await.expect("revoked");
        eventually("a new session", async || {
            (reasons().await == 1).then_some(())
        })
        .await;
        first.withdraw().await.expect("withdrawn");
        let api = operator.service("services/api").await.expect("a read");
        assert!(api.healthy.is_empty() && api.failing[0].is_in_maintenance());

        let second = register(&connect(server), "services/api").await;
        assert_eq!(second.state(), Failing);
        assert!(in_rotation(&operator).await.is_empty());
        let marks = operator.maintenance_marks("").await.expect("a read");
        assert_eq!((marks.len(), &marks[0].target), (1, &target));

        assert!(
            operator
                .end_maintenance(&target)
                .await
                .expect("ended")
                .was_marked
        );
        wait_for_return(&second).await;
        assert_eq!(second.failure(), None);
        assert_eq!(keys_below(&operator, "services/").await, 1);
    })
    .await;
}

#[tokio::test]
async fn maintenance_of_a_host_covers_its_addresses_and_its_processes_and_those_that_come_later() {
    on_each(async |server| {
        let (client, operator) = (connect(server), connect(server));
        let add = async |service, address| {
            let registered = client.register_with(lasting(service, address)).await;
            registered.expect("registered")
        };
        let _api = add("services/api", ADDRESS).await;
        let other = add("services/api", "10.0.0.10:80").await;
        let started = operator.start_maintenance(&host("10.0.0.1"), "").await;
        assert_eq!(started.expect("started").covered.len(), 1);
        let late = add("services/shop/web", "http://10.0.0.1:81").await;
        assert_eq!(in_rotation(&operator).await, ["10.0.0.10:80"]);

        let own = instance(ADDRESS);
        operator.start_maintenance(&own, "").await.expect("started");
        let ended = operator.end_maintenance(&host("10.0.0.1")).await;
        assert_eq!(ended.expect("ended").remaining[0].target, own);
        wait_for_return(&late).await;
        assert_eq!(operator.get(KEY).await.expect("a read"), None);
        operator.end_maintenance(&own).await.expect("ended");
        eventually("the key", async || operator.get(KEY).await.ok()?).await;

        let entries = operator.service("services/api").await.expect("a read");
        let process = entries.healthy[0].process.as_ref().expect("it is named");
        let machine = host(&process.host.to_uppercase());
        operator
            .start_maintenance(&machine, "")
            .await
            .expect("started");
        assert!(in_rotation(&operator).await.is_empty());
        wait_for_state(&other, Failing).await;
        operator.end_maintenance(&machine).await.expect("ended");
        wait_for_return(&other).await;
    })
    .await;
}

#[tokio::test]
async fn maintenance_that_a_registration_has_missed_is_no_removal() {
    on_each(async |server| {
        let relay = Relay::before(server.address()).await;
        let client = client_of([relay.address()]).with_deadline(TIMEOUT);
        let operator = connect(server);
        let _registration = register(&client, "services/api").await;
        for target in [instance(ADDRESS), host("10.0.0.1")] {
            relay.set(Link::Refuse);
            operator
                .start_maintenance(&target, "")
                .await
                .expect("started");
            assert!(in_rotation(&operator).await.is_empty());
            operator.end_maintenance(&target).await.expect("ended");
            relay.set(Link::Open);
            eventually("the key", async || operator.get(KEY).await.ok()?).await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_removal_outlasts_an_outage_and_ends_with_maintenance() {
    on_each(async |server| {
        let relay = Relay::before(server.address()).await;
        let client = client_of([relay.address()]).with_deadline(TIMEOUT);
        let operator = connect(server);
        let register = Register {
            ttl: Duration::from_secs(6),
            ..lasting("services/api", ADDRESS)
        };
        let registration = client.register_with(register).await.expect("registered");
        operator.delete(KEY).await.expect("deleted");
        wait_for_state(&registration, Removed).await;
        relay.set(Link::Refuse);
        eventually("the loss", async || {
            matches!(registration.state(), Lost(_)).then_some(())
        })
        .await;
        relay.set(Link::Open);
        wait_for_state(&registration, Removed).await;
        assert!(in_rotation(&operator).await.is_empty());

        let target = instance(ADDRESS);
        operator
            .start_maintenance(&target, "")
            .await
            .expect("started");
        operator.end_maintenance(&target).await.expect("ended");
        wait_for_return(&registration).await;
    })
    .await;
}

#[tokio::test]
async fn keys_of_other_clients_leave_for_maintenance_and_return_as_they_were() {
    on_each(async |server| {
        let operator = connect(server);
        let lease = operator.grant(Duration::from_secs(600)).await;
        let lease = lease.expect("granted").lease;
        let by_go = Put {
            lease,
            ..Put::new(
                "services/api/named-in-go",
                r#"{"Op":0,"Addr":"10.0.0.1:80"}"#,
            )
        };
        operator.put_with(by_go.clone()).await.expect("written");
        let process = json!({"host": "web-1", "program": "api", "pid": 7, "since": 0});
        let older = json!({"Op": 0, "Addr": "10.0.0.1:81", "Process": process}).to_string();
        operator
            .put("services/api/10.0.0.1:81", older)
            .await
            .expect("written");

        let started = operator.start_maintenance(&host("10.0.0.1"), "").await;
        assert_eq!(started.expect("started").unaware.len(), 2);
        assert!(in_rotation(&operator).await.is_empty());
        let ended = operator.end_maintenance(&host("10.0.0.1")).await;
        assert_eq!(ended.expect("ended").need_restart.len(), 1);
        let back = operator
            .get(by_go.key)
            .await
            .expect("a read")
            .expect("a key");
        assert_eq!((&back.value, back.lease), (&by_go.value, lease));
        assert_eq!(keys_below(&operator, "services/").await, 1);

        // A key that its client has written again meanwhile is the newer one.
        let target = instance(ADDRESS);
        operator
            .start_maintenance(&target, "")
            .await
            .expect("started");
        operator
            .put(back.key.clone(), by_go.value)
            .await
            .expect("written");
        operator.end_maintenance(&target).await.expect("ended");
        let newer = operator.get(back.key).await.expect("a read");
        assert_eq!(newer.expect("a key").lease, 0);
    })
    .await;
}

#[tokio::test]
async fn maintenance_attaches_nothing_to_another_clients_lease_and_does_not_outlast_it() {
    on_each(async |server| {
        let operator = connect(server);
        let lease = operator.grant(Duration::from_secs(600)).await;
        let lease = lease.expect("granted").lease;
        let by_go = Put {
            lease,
            ..Put::new(KEY, r#"{"Op":0,"Addr":"10.0.0.1:80"}"#)
        };
        operator.put_with(by_go).await.expect("written");
        let target = instance(ADDRESS);
        operator
            .start_maintenance(&target, "")
            .await
            .expect("started");
        let stored = operator.range(Range::new(KeyRange::all())).await;
        assert!(stored.expect("a read").kvs.iter().all(|kv| kv.lease == 0));

        operator.revoke(lease).await.expect("revoked");
        operator.end_maintenance(&target).await.expect("ended");
        assert_eq!(keys_below(&operator, "services/").await, 0);
    })
    .await;
}

#[tokio::test]
async fn a_user_of_one_service_follows_its_host_and_learns_at_once_of_a_missing_permission() {
    on_each_with(&["--bcrypt-cost", "4"], async |server| {
        let admin = connect(server);
        for (name, prefix) in [
            ("root", "a"),
            ("operator", "services/"),
            ("api", "services/api/"),
        ] {
            let permission = Permission {
                access: Access::ReadWrite,
                keys: KeyRange::prefix(prefix),
            };
            admin.add_user(name, "secret").await.expect("added");
            admin.add_role(name).await.expect("added");
            admin.grant_role(name, name).await.expect("granted");
            admin
                .grant_permission(name, permission)
                .await
                .expect("granted");
        }
        admin.enable_auth().await.expect("enabled");
        let (operator, api) = (as_user(server, "operator"), as_user(server, "api"));
        let first = register(&api, "services/api").await;
        for (client, target) in [(&api, instance(ADDRESS)), (&operator, host("10.0.0.1"))] {
            client
                .start_maintenance(&target, "")
                .await
                .expect("started");
            wait_for_state(&first, Failing).await;
            assert_eq!(register(&api, "services/api").await.state(), Failing);
            client.end_maintenance(&target).await.expect("ended");
            wait_for_return(&first).await;
        }
        assert_eq!(
            operator
                .maintenance_marks("services/")
                .await
                .expect("a read"),
            []
        );

        let check = Check::new(|| async { Err("starting".to_owned()) });
        let refused = api
            .register_checked(lasting("services/db", ADDRESS), check)
            .await;
        assert_eq!(refused.expect_err("refused").kind, Kind::PermissionDenied);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn go_drops_an_endpoint_in_maintenance_and_takes_it_back() {
    let Some(program) = oracle("concurrency") else {
        return;
    };
    on_each(async |server| {
        // Go calls the address that it finds, so the test registers the member's own.
        let (client, address) = (connect(server), server.address().to_string());
        let registered = client
            .register_with(lasting("services/api", &address))
            .await;
        let _registration = registered.expect("registered");
        // Both kinds of marks lie below this shorter name.
        let mut go = Command::new(&program)
            .args([
                "-endpoint",
                &format!("http://{address}"),
                "-resolve",
                "services",
            ])
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("the Go program can be run");
        let mut lines = BufReader::new(go.stdout.take().expect("it is piped")).lines();
        // Go repeats its list when a mark is deleted.
        let mut wait_for = async |expected: &str| loop {
            let line = timeout(TIMEOUT, lines.next_line()).await.expect("in time");
            let line = line.expect("text").expect("Go runs");
            if line == expected {
                break;
            }
            assert!(line.is_empty() || line == address, "{line:?}");
        };
        wait_for(&address).await;
        for target in [instance(&address), host("127.0.0.1")] {
            client
                .start_maintenance(&target, "")
                .await
                .expect("started");
            wait_for("").await;
            client.end_maintenance(&target).await.expect("ended");
            wait_for(&address).await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_resolver_with_tags_has_the_endpoints_whose_newest_registration_has_them_all() {
    on_each(async |server| {
        let client = connect(server);
        let add = async |address, tags: [&str; 2]| {
            let register = Register {
                endpoint: Endpoint::new(address)
                    .with_tags(tags)
                    .expect("they are valid"),
                ..lasting("services/db", address)
            };
            client.register_with(register).await.expect("registered")
        };
        let _both = (
            add("a:1", ["primary", "v1"]).await,
            add("b:1", ["replica", "v1"]).await,
        );
        let db = client.resolve("services/db").await.expect("readable");
        let primary = db.with_tags(["primary"]);
        assert_eq!(addresses(&db.with_tags(["v1"])), ["a:1", "b:1"]);
        assert_eq!(addresses(&primary.with_tags(["v1"])), ["a:1"]);
        assert_eq!(
            primary
                .with_tags(["replica"])
                .pick(Pick::Random)
                .expect("open"),
            None
        );

        let _swapped = (
            add("a:1", ["replica", "v1"]).await,
            add("b:1", ["primary", "v1"]).await,
        );
        db.cache().sync().await.expect("in time");
        assert_eq!(addresses(&primary), ["b:1"]);
    })
    .await;
}
