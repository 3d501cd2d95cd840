//! Control characters in what other hosts wrote: a terminal shows them as text, and a pipe gets them as they are.

use keystead_tests::{Kind, Server, keystead, skip};
use tokio::process::Command;

use super::{command, finish};

/// Sets the title of the window, and then begins a sequence with the single character CSI.
const HOSTILE: &str = "\x1b]0;title\x07\u{9b}";

#[tokio::test]
async fn control_characters_reach_pipes_and_no_terminal() {
    if Command::new("script").arg("-V").output().await.is_err() {
        return skip("util-linux's `script` is missing, so there is no terminal");
    }
    let mut server = Server::prepare(Kind::Keystead, &[], &[]).expect("it is built");
    let member = format!("{HOSTILE}={}", server.flag("--initial-advertise-peer-urls"));
    server.set_flag("--name", HOSTILE);
    server.set_flag("--initial-cluster", &member);
    server.restart().await;
    let run = async |line: &str| {
        let words = line.split(' ').map(|word| word.replace('@', HOSTILE));
        let (code, output, errors) = finish(&mut command(&server, words)).await;
        assert_eq!(code, 0, "{line}: {errors}");
        output
    };
    let granted = run("lease grant 3600").await;
    let lease = granted.split(' ').nth(1).expect("its id");
    for line in [
        &format!("put k@ v@ --lease {lease}"),
        "once --every 1h job -- printf %s @",
        "role add @",
        "role grant-permission @ read k@",
        "user add @ --no-password",
        "user add ann --no-password",
        "user grant-role ann @",
    ] {
        run(line).await;
    }
    for line in [
        "member list",
        "member list -w table",
        "member list -w json",
        "once --list",
        "once --list -w json",
        "get k --prefix",
        "get k --prefix --keys-only",
        "get k --prefix -w protobuf",
        &format!("lease timetolive {lease} --keys"),
        "user list",
        "user get ann",
        "user get ann --detail",
        "role list",
    ] {
        let piped = run(line).await;
        assert!(
            piped.contains(HOSTILE) || line.ends_with("json"),
            "{line}: {piped:?}"
        );
        let mut script = Command::new("script");
        script.args(["-qec", &format!("\"$KEYSTEAD\" {line}"), "/dev/null"]);
        script.env("KEYSTEAD", keystead()).env("SHELL", "/bin/sh");
        script.env("ETCDCTL_ENDPOINTS", server.address().to_string());
        script.env("ETCDCTL_COMMAND_TIMEOUT", "60s");
        script.stdin(std::process::Stdio::null());
        let (code, shown, _) = finish(&mut script).await;
        let acts = shown.contains("\x1b]") || shown.contains(['\x07', '\u{9b}']);
        assert!(
            code == 0 && shown.contains("]0;title") && !acts,
            "{line}: {shown:?}"
        );
    }
}
