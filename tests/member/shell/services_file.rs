//! `register --file`.

use keystead_client::{EventKind, KeyRange, Notice, Watch};
use keystead_tests::{Kind, Server, eventually};
use rustix::process::Signal;

use super::running::Running;
use super::{command, connect, finish, line, run};

const API: &str = "- {name: svc/api, address: 'a:1', ttl: 10m}";

async fn start() -> Server {
    let server = Server::start(Kind::Keystead, &[], &[]).await;
    server.expect("it is built")
}

/// Replaces the file in one step.
fn write(server: &Server, content: impl AsRef<[u8]>) {
    let (new, file) = (
        server.directory().join("new"),
        server.directory().join("my services.yaml"),
    );
    std::fs::write(&new, content).expect("written");
    std::fs::rename(new, file).expect("renamed");
}

fn register(server: &Server) -> tokio::process::Command {
    let mut register = command(server, ["register", "--file", "my services.yaml"]);
    register.current_dir(server.directory());
    register
}

async fn wait_for_output(server: &Server, line: &str, expected: &str) {
    eventually(expected, async || {
        (run(server, line).await.1 == expected).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_reload_touches_only_what_has_changed_and_a_mistake_nothing() {
    let server = start().await;
    let client = connect(&server);
    let db = |tag: &str| {
        format!(
            "- name: svc/db\n  address: db:1\n  ttl: 10m\n  tags: [{tag}]\n  check-timeout: 2m\n  checks:\n  - program: [test, 1, =, 1]\n"
        )
    };
    let web = "- {name: svc/web, address: 'b:1', ttl: 10m, checks: [command: exit 1]}";
    write(
        &server,
        format!("services:\n{API}\n{}{web}\n", db("replica")),
    );
    let mut running = Running::start(&mut register(&server));
    running.reports("b:1 of svc/web is failing").await;
    let counts = "svc/api, 1 healthy, 0 failing\nsvc/db, 1 healthy, 0 failing\n";
    wait_for_output(
        &server,
        "services",
        &format!("{counts}svc/web, 0 healthy, 1 failing\n"),
    )
    .await;
    let api = client.get("svc/api/a:1").await.expect("a read");
    let history = client.watch(Watch::new(KeyRange::prefix("svc/db/"))).await;
    let history = history.expect("readable");

    write(
        &server,
        format!("services:\n{API}\n- name: svc/db\n  adress: db:1\n"),
    );
    running.send(Signal::HUP);
    running
        .reports("my services.yaml:4: unknown field `adress`")
        .await;
    assert_eq!(
        run(&server, "resolve svc/db --tag replica").await.1,
        "db:1\n"
    );

    // No signal, and as PowerShell saves it.
    let text = format!("\u{feff}services:\n{API}\n{}", db("primary")).replace('\n', "\r\n");
    write(
        &server,
        Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes)),
    );
    running
        .reports("2 listed, 0 new, 1 changed, 1 removed")
        .await;
    wait_for_output(&server, "resolve svc/db --tag primary", "db:1\n").await;
    wait_for_output(&server, "services", counts).await;
    assert_eq!(client.get("svc/api/a:1").await.expect("a read"), api);
    let Ok(Some(Notice::Events { events, .. })) = history.next().await else {
        panic!("the keys have changed");
    };
    assert_eq!(events[0].kind, EventKind::Put, "the new key comes first");

    running.send(Signal::TERM);
    assert_eq!(running.code().await, Some(0));
    assert_eq!(run(&server, "services").await, line(0, "", ""));
    assert_eq!(run(&server, "lease list").await.1, "found 0 leases\n");
}

#[tokio::test]
async fn a_refused_entry_leaves_the_others_and_its_predecessor_alone() {
    let server = start().await;
    let refused = API.replace("10m", "2560000h");
    write(&server, format!("services:\n{refused}"));
    let (code, _, errors) = finish(&mut register(&server)).await;
    assert!(
        code == 1 && errors.contains("too large lease TTL"),
        "{errors}"
    );

    write(&server, format!("services:\n{API}"));
    let mut running = Running::start(&mut register(&server));
    running.reports("registered a:1").await;
    write(
        &server,
        format!("services:\n{refused}\n{}", API.replace("a:1", "b:1")),
    );
    for _ in 0..2 {
        running.send(Signal::HUP);
        running.reports("the cluster refuses a:1 of svc/api").await;
        wait_for_output(&server, "resolve svc/api", "a:1\nb:1\n").await;
    }
}

#[tokio::test]
async fn a_file_can_be_validated_and_a_mistake_at_the_start_registers_nothing() {
    let server = start().await;
    let (code, _, errors) = finish(&mut register(&server)).await;
    assert!(
        code == 1 && errors.contains("my services.yaml: No such file"),
        "{errors}"
    );
    write(&server, format!("services:\n{API}"));
    let valid = line(0, "my services.yaml is valid: 1 listed\n", "");
    assert_eq!(finish(register(&server).arg("--validate")).await, valid);
    write(&server, format!("services:\n{API}\n{API}"));
    for arguments in [&["--validate"][..], &[]] {
        let (code, _, errors) = finish(register(&server).args(arguments)).await;
        assert!(
            code == 1 && errors.contains("services.yaml:3: "),
            "{errors}"
        );
    }
    assert_eq!(run(&server, "services").await, line(0, "", ""));
}
