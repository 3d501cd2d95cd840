//! The binary, as the suites in other languages use it.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};

use keystead_testbed::{keystead, output_of};
use serde_json::{Value, json};

const TESTBED: &str = env!("CARGO_BIN_EXE_keystead-testbed");

#[test]
fn a_command_gets_a_restricted_profile_of_the_reference_deployment() {
    // An election can fail any request, so each is repeated.
    let script = r#"until "$0" put app/key value; do :; done
        until "$0" put other value 2>&1 | grep 'permission denied'; do :; done
        exit 7"#;
    let mut run = Command::new(TESTBED);
    run.args(["run", "--reference", "--", "sh", "-c", script]);
    let output = output_of(run.arg(keystead()));
    assert_eq!(output.status.code(), Some(7), "{output:?}");
}

#[test]
fn ports_and_members_last_until_the_end_of_the_input() {
    let mut serve = Command::new(TESTBED);
    serve.arg("serve").stdin(Stdio::piped());
    let mut testbed = serve.stdout(Stdio::piped()).spawn().expect("it starts");
    let mut input = testbed.stdin.take().expect("a pipe");
    let mut output = BufReader::new(testbed.stdout.take().expect("a pipe")).lines();
    let mut call = |request: Value| -> Value {
        writeln!(input, "{request}").expect("it reads");
        let line = output.next().expect("a response").expect("text");
        serde_json::from_str(&line).expect("JSON")
    };

    let ports = call(json!({"id": 1, "op": "ports", "count": 15}));
    assert_eq!(ports["id"], 1);
    let reservation = ports["result"].as_u64().expect("a port") - 1;
    TcpListener::bind(format!("127.0.0.1:{reservation}")).expect_err("the block is reserved");
    let too_many = call(json!({"id": 2, "op": "ports", "count": 16}));
    assert!(
        too_many["error"].to_string().contains("not 16"),
        "{too_many}"
    );

    let cluster = call(json!({"id": 3, "op": "cluster", "names": ["m1"]}));
    let member = &cluster["result"][0];
    let started = call(json!({"id": 4, "op": "start", "handle": member["handle"]}));
    let ready = call(json!({"id": 5, "op": "ready", "handle": member["handle"]}));
    assert_eq!(ready, json!({"id": 5, "result": null}));
    let process = format!("/proc/{}", started["result"]);
    let paths = [process.as_str(), member["data"].as_str().expect("a path")];
    assert_eq!(paths.map(|it| Path::new(it).exists()), [true; 2]);

    drop(input);
    assert!(testbed.wait().expect("it exits").success());
    assert_eq!(paths.map(|it| Path::new(it).exists()), [false; 2]);
}
