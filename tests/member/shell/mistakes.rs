//! Servers that do not run, closed pipes, and mistakes whose message must name the next step.

use std::time::{Duration, Instant};

use keystead_tests::{Deployment, Kind, Process, Server, eventually, free_address, keystead};
use tokio::process::Command;

use super::{command, told};

#[tokio::test]
async fn a_server_that_does_not_run_is_reported_at_once() {
    let nobody = format!("http://{},http://{}", free_address(), free_address());
    for line in [
        "get k",
        "watch k",
        "lock x -- true",
        "elect -l x",
        "resolve x",
        "resolve x --watch",
        "services",
        "member list",
        "endpoint health",
    ] {
        let began = Instant::now();
        let mut command = Command::new(keystead());
        command
            .args(line.split(' '))
            .env("ETCDCTL_ENDPOINTS", &nobody);
        let (code, _, errors) = told(command.output().await);
        // etcdctl has a code of its own for a watch that gets no connection.
        assert!([1, 2].contains(&code), "{line}: {code}, {errors}");
        assert!(errors.contains("refused"), "{line}: {errors}");
        // The default time limit of a command is five seconds.
        assert!(began.elapsed() < Duration::from_secs(5), "{line}");
    }
}

#[tokio::test]
async fn a_command_with_a_time_limit_waits_for_a_server_that_starts() {
    let mut server = Server::start(Kind::Keystead, &[], &[])
        .await
        .expect("it is built");
    server.kill();
    let put = command(&server, ["put", "k", "v"]).output();
    let (put, ()) = tokio::join!(put, server.restart());
    assert_eq!(told(put), (0, "OK\n".to_owned(), String::new()));
}

#[test]
fn a_reader_that_closes_the_pipe_causes_no_error() {
    for line in ["completion bash", "version", "--version", "--help"] {
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let mut command = std::process::Command::new(keystead());
        let (code, output, errors) = told(command.args(line.split(' ')).stdout(writer).output());
        assert_eq!(
            (code, output.as_str(), errors.as_str()),
            (0, "", ""),
            "{line}"
        );
    }
}

/// The output of a command that must fail. Its stdin is a directory, which cannot be read.
async fn refusal(line: &str) -> String {
    let directory = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(keystead());
    command
        .args(line.split(' '))
        .env_clear()
        .current_dir(&directory);
    command.stdin(std::fs::File::open(&directory).expect("it exists"));

    let (code, output, errors) = told(command.output().await);
    assert_ne!(code, 0, "{line}");
    output + &errors
}

#[tokio::test]
async fn mistakes_on_a_secure_cluster_name_the_next_step() {
    let site = Deployment::running(1).await;
    site.run("cert user cluster worker --prefix app/");
    site.run("cert user cluster bare");

    let (host, worker) = (site.host(1), site.path("worker"));
    let worker = worker.display();
    #[rustfmt::skip]
    let table = [
        (format!("--endpoints {host} get k"), "add --profile"),
        (format!("--endpoints {host} status"), "add --profile"),
        (format!("--endpoints {host} endpoint health"), "add --profile"),
        (format!("--endpoints https://{host} get k"), "add --profile"),
        (format!("--endpoints {host} --cacert {worker}/ca.crt get k"), "add --profile"),
        (format!("--profile {worker} put k v"), "denied\n  -> denied for the key \"k\", as the user of"),
        (format!("--profile {worker} get b/ --prefix"), "denied for the prefix \"b/\""),
        (format!("--profile {worker} put app/k"), "from stdin: Is a directory"),
    ];
    // On a busy machine, a command may time out before it learns the cause.
    let checks = table.iter().map(|(line, advice)| {
        eventually(line, async move || {
            refusal(line).await.contains(advice).then_some(())
        })
    });
    futures::future::join_all(checks).await;

    for user in ["worker", "bare"] {
        let refused = site.try_run(&format!("cert user cluster {user} --prefix more/"));
        let message = refused.expect_err("it exists").replace("PREFIX", "more/");
        let (_, commands) = message.trim().split_once(": keystead ").expect(&message);
        for command in commands.split(" && keystead ") {
            site.run(command);
        }
        site.client(user, 1).put("more/k", "v").await.expect(user);
    }
}

#[tokio::test]
async fn a_second_server_starts_with_the_flags_of_its_first_error() {
    let first = Server::keystead().await;
    let serve = |client| {
        let (peer, data) = (free_address(), first.flag("--data-dir"));
        format!(
            "serve --listen-client-urls http://{client} --advertise-client-urls http://{client} --listen-peer-urls http://{peer} --data-dir {data}"
        )
    };

    let mut message = String::new();
    for line in [
        "serve --port 1".to_owned(),
        serve(free_address()),
        serve(first.address()),
    ] {
        message = refusal(&line).await;
        assert!(message.contains("--listen-peer-urls http://"), "{message}");
    }

    let directory = tempfile::tempdir().expect("a directory");
    let (_, flags) = message.split_once("data and ports: ").expect(&message);
    let line = format!("serve {}", flags.trim_end_matches(['"', '}', '\n']))
        .replace("127.0.0.1:22379", "CLIENT")
        .replace("127.0.0.1:22380", &free_address().to_string())
        .replace("CLIENT", &free_address().to_string())
        .replace("second.keystead", &directory.path().to_string_lossy());
    let second = Process::start(keystead(), &Vec::from_iter(line.split(' ')));
    second.logs("ready to serve").await;
}
