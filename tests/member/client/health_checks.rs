//! Registrations with a health check: what this client and Go's resolver see while it fails, and
//! with few permissions.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use keystead_client::RegistrationState::{Failing, Withdrawn};
use keystead_client::{
    Access, Check, Client, Compact, ConnectOptions, Credentials, KeyRange, Kind, Permission, Range,
    Registration,
};
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmRequest, AlarmType};
use keystead_tests::{Link, Relay, Server, Unary, oracle};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::registry::{
    ADDRESS, KEY, connect, is_registered, lasting, register, wait_for_state, wait_for_watch,
};
use super::watch::copy_directory;
use super::{TIMEOUT, client_of, eventually, keys_below, on_each, on_each_with};

/// A registration whose check the test controls. Each failure has another reason.
struct Patient {
    registration: Registration,
    healthy: watch::Sender<bool>,
    runs: Arc<AtomicUsize>,
}

impl Patient {
    async fn register(
        client: &Client,
        service: &'static str,
        address: &str,
        healthy: bool,
    ) -> Patient {
        let (healthy, health) = watch::channel(healthy);
        let runs = Arc::new(AtomicUsize::new(0));
        let counted = runs.clone();
        let check = Check {
            interval: Duration::from_millis(20),
            timeout: TIMEOUT,
            ..Check::new(move || {
                let run = counted.fetch_add(1, Ordering::Relaxed);
                let passes = health.borrow().then_some(());
                std::future::ready(passes.ok_or(format!("run {run} failed")))
            })
        };
        let registered = client
            .register_checked(lasting(service, address), check)
            .await;
        Patient {
            registration: registered.expect("registered"),
            healthy,
            runs,
        }
    }

    async fn fail(&self) {
        self.healthy.send_replace(false);
        wait_for_state(&self.registration, Failing).await;
    }

    async fn recover(&self) {
        self.healthy.send_replace(true);
        eventually("the endpoint's return", async || {
            is_registered(&self.registration).then_some(())
        })
        .await;
    }
}

/// The numbers of healthy and failing addresses of `services/api`.
async fn counts(client: &Client) -> (usize, usize) {
    let api = client.service("services/api").await.expect("a read");
    (api.healthy.len(), api.failing.len())
}

#[tokio::test]
async fn an_endpoint_is_registered_only_while_its_check_passes() {
    on_each(async |server| {
        let (client, other) = (connect(server), connect(server));
        let begin = Instant::now();
        let patient = Patient::register(&client, "services/api", ADDRESS, false).await;
        let registration = &patient.registration;
        assert_eq!(registration.state(), Failing);
        eventually("more runs", async || {
            (patient.runs.load(Ordering::Relaxed) > 10).then_some(())
        })
        .await;
        let api = other.service("services/api").await.expect("a read");
        assert_eq!((api.healthy.len(), api.failing.len()), (0, 1));
        let stored = api.failing[0].failure.clone().expect("it is failing");
        assert_ne!(
            registration.failure().expect("it is failing").reason,
            "run 0 failed"
        );
        // A reason is written again at most every 30 s.
        let keys = other.range(Range::new(KeyRange::prefix("services/"))).await;
        let writes = keys.expect("a read").kvs[0].version as u64;
        assert!(writes <= 1 + begin.elapsed().as_secs() / 30, "{writes}");
        assert!(stored.reason.starts_with("run "), "{stored:?}");
        let outer = other.resolve("services").await.expect("readable");
        assert!(outer.endpoints().expect("open").is_empty());

        patient.recover().await;
        assert_eq!(registration.failure(), None);
        assert_eq!(
            (counts(&other).await, keys_below(&other, "services/").await),
            ((1, 0), 1)
        );
        patient.fail().await;
        assert_eq!(counts(&other).await, (0, 1));

        // One healthy worker is enough for the address.
        let worker = register(&other, "services/api").await;
        assert_eq!(counts(&other).await, (1, 0));
        worker.withdraw().await.expect("withdrawn");
        registration.withdraw().await.expect("withdrawn");
        assert_eq!(keys_below(&other, "services/").await, 0);
        let stopped = timeout(TIMEOUT, patient.healthy.closed()).await;
        stopped.expect("the check was dropped");
    })
    .await;
}

#[tokio::test]
async fn a_failing_endpoint_leaves_a_store_that_is_full() {
    on_each(async |server| {
        if server.kind() == keystead_tests::Kind::Keystead {
            let lasting = ["--auto-disarm-nospace=false".to_owned()];
            server.launch_with(&lasting, &Default::default());
            server.response_or_end().await.expect("it starts");
        }
        let client = connect(server);
        let patient = Patient::register(&client, "services/api", ADDRESS, true).await;
        let full = AlarmRequest {
            action: AlarmAction::Activate.into(),
            alarm: AlarmType::Nospace.into(),
            member_id: client
                .put("any", "")
                .await
                .expect("written")
                .header
                .member_id,
        };
        full.send(server.channel()).await.expect("raised");
        patient.fail().await;
        assert_eq!(counts(&client).await, (0, 0));
    })
    .await;
}

#[tokio::test]
async fn a_failing_endpoint_stays_out_when_its_session_is_replaced() {
    on_each(async |server| {
        let client = connect(server);
        let patient = Patient::register(&client, "services/api", ADDRESS, false).await;
        let keys = async || {
            client
                .range(Range::new(KeyRange::prefix("services/")))
                .await
                .expect("a read")
                .kvs
        };
        client.revoke(keys().await[0].lease).await.expect("revoked");
        eventually("the reason", async || keys().await.pop()).await;
        wait_for_state(&patient.registration, Failing).await;
        assert_eq!(counts(&client).await, (0, 1));
    })
    .await;
}

#[tokio::test]
async fn a_deleted_reason_is_stored_again() {
    on_each(async |server| {
        let client = connect(server);
        // The reason never changes, so only the deletion can cause another write.
        let check = Check::new(|| async { Err("tired".to_owned()) });
        let check = Check {
            timeout: TIMEOUT,
            ..check
        };
        let registered = client
            .register_checked(lasting("services/api", ADDRESS), check)
            .await;
        let registration = registered.expect("registered");
        let stored = async || {
            let keys = client
                .range(Range::new(KeyRange::prefix("services/")))
                .await;
            keys.expect("a read").kvs.pop()
        };
        for _ in 0..2 {
            let reason = eventually("the reason", &stored).await;
            client.delete(reason.key).await.expect("deleted");
        }
        eventually("the reason", &stored).await;
        assert_eq!(registration.state(), Failing);
    })
    .await;
}

#[tokio::test]
async fn the_registry_is_corrected_after_a_restore_that_does_not_lower_the_revision() {
    // `snapshot restore --bump-revision --mark-compacted` looks like the second case.
    for compacts in [false, true] {
        on_each(async |server| {
            let relay = Relay::before(server.address()).await;
            let client = client_of([relay.address()]).with_deadline(TIMEOUT);
            let recovered = Patient::register(&client, "services/api", ADDRESS, false).await;
            let failed = Patient::register(&client, "services/api", "failed:80", true).await;
            wait_for_watch(&client, &failed.registration).await;
            let (data, backup) = (
                server.directory().join("data"),
                server.directory().join("backup"),
            );
            server.kill();
            copy_directory(&data, &backup);
            server.restart().await;
            failed.fail().await;
            recovered.recover().await;
            wait_for_watch(&connect(server), &recovered.registration).await;

            relay.set(Link::Refuse);
            server.kill();
            std::fs::remove_dir_all(&data).expect("the directory exists");
            copy_directory(&backup, &data);
            server.restart().await;
            let operator = connect(server);
            let mut revision = 0;
            while revision < 30 {
                revision = operator
                    .put("other", "")
                    .await
                    .expect("written")
                    .header
                    .revision;
            }
            if compacts {
                let compact = Compact {
                    revision,
                    ..Compact::default()
                };
                operator.compact(compact).await.expect("compacted");
            }
            relay.set(Link::Open);
            eventually("one current key of each endpoint", async || {
                let api = operator.service("services/api").await.expect("a read");
                let ([healthy], [_]) = (&api.healthy[..], &api.failing[..]) else {
                    return None;
                };
                let keys = keys_below(&operator, "services/").await;
                (healthy.endpoint.address == ADDRESS && keys == 2).then_some(())
            })
            .await;
            assert!(is_registered(&recovered.registration));
        })
        .await;
    }
}

#[tokio::test]
async fn a_check_that_hangs_fails() {
    on_each(async |server| {
        let client = connect(server);
        let check = Check {
            timeout: Duration::from_millis(10),
            ..Check::new(std::future::pending)
        };
        let registered = client
            .register_checked(lasting("services/api", ADDRESS), check)
            .await;
        assert_eq!(registered.as_ref().expect("registered").state(), Failing);
        let services = client.services("").await.expect("a read");
        let failure = services[0].failing[0]
            .failure
            .as_ref()
            .expect("it is failing");
        assert_eq!(failure.reason, "the check did not finish within 10ms");
    })
    .await;
}

#[tokio::test]
async fn draining_withdraws_before_it_waits() {
    on_each(async |server| {
        let client = connect(server);
        let registration = register(&client, "services/api").await;
        tokio::select! {
            drained = registration.drain(TIMEOUT * 10) => panic!("it did not wait: {drained:?}"),
            () = wait_for_state(&registration, Withdrawn) => {}
        }
        assert_eq!(keys_below(&client, "services/").await, 0);
    })
    .await;
}

#[tokio::test]
async fn a_user_with_few_permissions_still_registers_and_leaves() {
    on_each_with(&["--bcrypt-cost", "4"], async |server| {
        let users = [
            ("root", Access::ReadWrite, KeyRange::all()),
            (
                "service",
                Access::ReadWrite,
                KeyRange::prefix("services/api/"),
            ),
            ("writer", Access::Write, KeyRange::prefix("services/")),
            ("one-key", Access::ReadWrite, KeyRange::key(KEY)),
        ];
        let admin = connect(server);
        for (name, access, keys) in users.clone() {
            admin.add_user(name, "secret").await.expect("added");
            admin.add_role(name).await.expect("added");
            admin.grant_role(name, name).await.expect("granted");
            admin
                .grant_permission(name, Permission { access, keys })
                .await
                .expect("granted");
        }
        admin.enable_auth().await.expect("enabled");
        let root = as_user(server, "root");
        for (name, ..) in &users[1..] {
            println!("as {name}");
            let patient =
                Patient::register(&as_user(server, name), "services/api", ADDRESS, true).await;
            assert_eq!(counts(&root).await, (1, 0));
            patient.fail().await;
            assert_eq!(counts(&root).await, (0, 0));
            patient.recover().await;
            assert_eq!(counts(&root).await, (1, 0));
            patient.registration.withdraw().await.expect("withdrawn");
            assert_eq!(keys_below(&root, "services/").await, 0);
        }
        let refused = as_user(server, "service")
            .register_with(lasting("other", ADDRESS))
            .await;
        assert_eq!(refused.expect_err("refused").kind, Kind::PermissionDenied);
    })
    .await;
}

pub(super) fn as_user(server: &Server, user: &str) -> Client {
    let client = Client::lazy(ConnectOptions {
        credentials: Some(Credentials::new(user, "secret")),
        ..ConnectOptions::new([format!("http://{}", server.address())])
    });
    client
        .expect("an address is an endpoint")
        .with_deadline(TIMEOUT)
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn go_keeps_a_shared_address_drops_a_failing_one_and_takes_it_back() {
    let Some(program) = oracle("concurrency") else {
        return;
    };
    on_each(async |server| {
        // Go calls the address that it finds, so the test registers the member's own.
        let address = server.address().to_string();
        let first = Patient::register(&connect(server), "services/api", &address, true).await;
        // The keys of failing endpoints lie below this shorter name too.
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
        let mut next = async || {
            let line = timeout(TIMEOUT, lines.next_line()).await.expect("in time");
            line.expect("text").expect("Go runs")
        };
        assert_eq!(next().await, address);
        let client = connect(server);
        let second = Patient::register(&client, "services/api", &address, true).await;
        assert_eq!(next().await, format!("{address} {address}"));
        first.fail().await;
        assert_eq!(next().await, address);
        // The second registration moves to the plain key, which Go may report together with the
        // failure above.
        let key = second.registration.key();
        eventually("the plain key", async || {
            client.get(key.clone()).await.expect("a read")
        })
        .await;
        second.fail().await;
        let mut line = next().await;
        if line == address {
            line = next().await;
        }
        assert_eq!(line, "");
        first.recover().await;
        assert_eq!(next().await, address);
    })
    .await;
}
