//! `keystead downgrade` beside that of etcdctl.

use keystead_tests::{Server, keystead, optional_oracle};
use tokio::process::Command;

use super::finish;

#[tokio::test]
async fn downgrade_prints_what_etcdctl_prints() {
    let server = Server::keystead().await;
    let endpoint = format!("--endpoints={}", server.address());
    let mut transcripts = Vec::new();
    for program in [keystead()].into_iter().chain(optional_oracle("etcdctl")) {
        let mut transcript = Vec::new();
        for line in [
            "validate",
            "validate ",
            "validate 3.5 3.4",
            "validate 3.4",
            "enable three",
            "validate 3.5",
            "validate 3.5 -w json",
            "validate 3.5 -w protobuf",
            "validate 3.5 -w fields",
            "validate 3.5 -w table",
            "enable 3.5",
            "en 3.5",
            "cancel",
            "validate 3.5.0",
        ] {
            let mut command = Command::new(&program);
            command.args([&endpoint, "--command-timeout=60s", "downgrade"]);
            let (code, output, errors) = finish(command.args(line.split(' '))).await;
            // The other lines are the log of etcdctl's client, and the advice of `keystead`.
            let error = errors.lines().find(|line| line.starts_with("Error: "));
            transcript.push((line, code, output, error.map(str::to_owned)));
        }
        transcripts.push(transcript);
    }
    assert_eq!(transcripts.first(), transcripts.last());
    let enabled = "Downgrade enable success, cluster version 3.6\n";
    assert!(transcripts[0].iter().any(|step| step.2 == enabled));
}
