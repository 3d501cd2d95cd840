//! Servers that do not run, closed pipes and misspelt commands.

use std::time::{Duration, Instant};

use keystead_tests::{Kind, Server, free_address, keystead};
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
