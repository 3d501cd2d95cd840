//! `maintenance`, and the tags of `register` and `resolve`.

use keystead_client::serde_json::json;
use keystead_tests::{Kind, Server};
use rustix::process::Signal;

use super::registry::json_of;
use super::running::Running;
use super::{command, line, on_each, run};

fn register(server: &Server, arguments: &str) -> Running {
    let line = format!("register --ttl 10m {arguments}");
    Running::start(&mut command(server, line.split(' ')))
}

#[tokio::test]
async fn maintenance_shows_everywhere_and_outlasts_a_restart() {
    on_each(async |server| {
        let mut api = register(server, "services/api a:1 --drain 1h");
        let mut web = register(
            server,
            "services/web b:1 --check-command false --check-interval 1h",
        );
        api.reports("registered").await;
        web.reports("is failing").await;

        let out = "the host a is in maintenance\na:1 of services/api is out of rotation\n";
        let started = run(server, "maintenance start --host a --reason kernel").await;
        assert_eq!(started, line(0, out, ""));
        let (code, output, _) = run(server, "resolve services/api").await;
        assert_eq!((code, output.as_str()), (69, ""));
        api.reports("a:1 is in maintenance: kernel").await;
        run(server, "maintenance start services/web b:1").await;
        web.reports("b:1 is in maintenance").await;
        let counts = "0 healthy, 0 failing, 1 in maintenance";
        let counts = format!("services/api, {counts}\nservices/web, {counts}\n");
        assert_eq!(run(server, "services").await, line(0, &counts, ""));
        let all = json_of(server, "resolve services/api --all").await;
        assert_eq!(all[0]["state"], "maintenance");
        let marks = json_of(server, "maintenance list").await;
        assert_eq!(
            (&marks[0]["reason"], &marks[1]["address"]),
            (&json!("kernel"), &json!("b:1"))
        );

        // Callers may not have noticed the maintenance yet.
        api.send(Signal::TERM);
        api.reports("draining for").await;
        let mut api = register(server, "services/api a:1");
        api.reports("a:1 is in maintenance: kernel").await;
        let (code, _, errors) = run(server, "maintenance end services/api a:1").await;
        assert!(
            code == 0 && errors.contains("the host a is still in maintenance"),
            "{errors}"
        );
        run(server, "maintenance end --host a").await;
        api.reports("registered").await;
        run(server, "maintenance end services/web b:1").await;
        web.reports("b:1 is failing").await;
        assert_eq!(run(server, "maintenance list").await, line(0, "", ""));
    })
    .await;
}

#[tokio::test]
async fn a_mistaken_target_of_maintenance_is_explained() {
    let server = Server::start(Kind::Keystead, &[], &[])
        .await
        .expect("it is built");
    for (arguments, expected, cause) in [
        ("", 128, "a host with --host"),
        ("services/api", 128, "a service and an address"),
        ("--host a:1", 1, "without a port"),
        ("--host a --prefix services/api/", 1, "the first part"),
        ("--host typo", 1, "has no instance below"),
        ("services/api typo:1", 1, "--force"),
        ("--host later --force", 0, ""),
        ("--host later", 0, ""),
    ] {
        let (code, _, errors) = run(&server, format!("maintenance start {arguments}").trim()).await;
        assert!(
            code == expected && errors.contains(cause),
            "{arguments}: {code}, {errors}"
        );
    }
}

#[tokio::test]
async fn resolve_prints_the_endpoints_that_have_all_tags() {
    let server = Server::start(Kind::Keystead, &[], &[])
        .await
        .expect("it is built");
    let mut first = register(&server, "db a:1 --tag primary --tag v2");
    let mut second = register(&server, r#"db b:1 --metadata {"tags":["v2"]}"#);
    first.reports("registered").await;
    second.reports("registered").await;
    assert_eq!(
        run(&server, "resolve db --tag v2").await,
        line(0, "a:1\nb:1\n", "")
    );
    assert_eq!(
        run(&server, "resolve db --tag v2 --tag primary").await,
        line(0, "a:1\n", "")
    );
    assert_eq!(
        json_of(&server, "resolve db --all --tag replica").await,
        json!([])
    );
    let (code, _, errors) = run(&server, "resolve db --tag replica").await;
    assert!(
        code == 69 && errors.contains(r#"with the tag "replica""#),
        "{errors}"
    );
}
