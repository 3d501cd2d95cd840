//! Every command honours `-w json` or refuses it, and none lets stored text act on a terminal. A
//! command that is missing from the table fails the test.

use std::fs;
use std::process::Stdio;

use keystead_client::Put;
use keystead_tests::{Kind, Server, eventually, keystead, skip};
use serde_json::{Value, json};
use tokio::process::Command;

use super::running::{Running, next_line};
use super::{command, command_names, connect, finish};
use Prints::*;

/// Sets the title of the window, and then begins a sequence with the single character CSI.
const HOSTILE: &str = "\x1b]0;title\x07\u{9b}";

/// What a command prints to stdout with `-w json`.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Prints {
    /// JSON. Its other formats escape stored text in a pipe too.
    Json,
    /// JSON. In a pipe, it has etcdctl's exact bytes.
    EtcdctlJson,
    /// Text, as etcdctl does in every format.
    EtcdctlText,
    /// JSON, and then it keeps running.
    JsonStream,
    /// Nothing, because it only logs or writes files.
    Nothing,
    /// Nothing, and it keeps running.
    Log,
    /// Nothing, because it refuses the format.
    Refusal,
    /// Nothing, because it needs another kind of cluster.
    Failure,
}

/// The commands run in this order. `@` stands for [`HOSTILE`].
#[rustfmt::skip]
const COMMANDS: &[(Prints, &str)] = &[
    (EtcdctlJson, "put k@ v@"), (EtcdctlJson, "get k --prefix"), (EtcdctlJson, "txn"), (JsonStream, "watch k --prefix --rev 1"),
    (Json, "history k --prefix"), (Json, "history --enable"), (Json, "export k --raw-prefix"), (Json, "import keys.json"), (Json, "undo 2 --dry-run"),
    (Refusal, "template template"), (Nothing, "template template rendered --once"), (EtcdctlJson, "del i --prefix --raw-prefix --prev-kv"),
    (EtcdctlJson, "lease grant 60"), (EtcdctlJson, "lease list"), (EtcdctlJson, "lease timetolive LEASE --keys"),
    (EtcdctlJson, "lease keep-alive LEASE --once"), (JsonStream, "lock free"), (JsonStream, "elect election @"),
    (Json, "lock --list"), (Json, "lock --release l@ --grace 1s"), (Failure, "once --every 1h quiet -- true"), (Json, "once --list"),
    (Log, "register services/new a:1"), (Json, "register --file services.yaml --validate"), (Log, "dns --listen 127.0.0.1:0"),
    (Json, "queue q@"), (Json, "services"), (Json, "resolve services/@"), (Json, "resolve services/@ --all"),
    (Json, "maintenance start --host 10.0.0.1 --reason @"), (Json, "maintenance list"), (Json, "maintenance end --host 10.0.0.1"),
    (Json, "status"), (Json, "top --once"), (Failure, "top disconnect"), (JsonStream, "ui"), (JsonStream, "xds --listen 127.0.0.1:0"),
    (EtcdctlJson, "endpoint health"), (EtcdctlJson, "endpoint status"), (EtcdctlJson, "endpoint hashkv"),
    (EtcdctlJson, "member list"), (EtcdctlJson, "member add new --learner --peer-urls http://127.0.0.1:1"),
    (EtcdctlJson, "member update LEARNER --peer-urls http://127.0.0.1:2"), (Failure, "member promote LEARNER"),
    (Failure, "move-leader LEARNER"), (EtcdctlJson, "member remove LEARNER"),
    (EtcdctlText, "snapshot save saved"), (EtcdctlJson, "snapshot status saved"), (EtcdctlJson, "hashkv saved"),
    (Json, "snapshot verify saved"), (Nothing, "snapshot restore saved --data-dir restored"), (Log, "backup run another"), (Json, "backup list backup"),
    (Json, "backup verify backup"), (Nothing, "backup restore backup --data-dir replayed"), (Failure, "recover --data-dir replayed"),
    (Json, "init cluster 127.0.0.1:1"), (Json, "cert list cluster"), (Json, "cert renew cluster"),
    (Json, "cert relocate cluster m1=localhost:4379"),
    (Json, "cert rotate-ca cluster prepare"), (Failure, "cert admin cluster"), (Failure, "cert revoke none ann"),
    (Failure, "cert user none ann"), (Failure, "cert member none 127.0.0.1"), (Failure, "cert standby none dr 127.0.0.1"),
    (EtcdctlJson, "alarm list"), (EtcdctlJson, "alarm disarm"), (EtcdctlText, "defrag"), (EtcdctlText, "compaction 2"),
    (Failure, "check perf --prefix k"), (Failure, "make-mirror"),
    (Failure, "downgrade validate 1.0"), (Failure, "downgrade enable 1.0"), (EtcdctlJson, "downgrade cancel"),
    (EtcdctlJson, "role add @"), (EtcdctlJson, "role grant-permission @ read k@"), (EtcdctlJson, "role get @"), (EtcdctlJson, "role list"),
    (EtcdctlJson, "user add @:secret"), (EtcdctlJson, "user grant-role @ @"), (EtcdctlJson, "user get @"), (EtcdctlJson, "user list"),
    (EtcdctlText, "user get @ --detail"), (Failure, "user passwd"), (EtcdctlJson, "user revoke-role @ @"), (EtcdctlJson, "user delete @"),
    (EtcdctlJson, "role revoke-permission @ k@"), (EtcdctlJson, "role delete @"),
    (EtcdctlJson, "auth status"), (Failure, "auth enable"), (EtcdctlText, "auth disable"),
    (EtcdctlJson, "lease revoke LEASE"), (EtcdctlText, "version"), (EtcdctlText, "completion bash"), (Nothing, "manual pages"),
    (Json, "standby status"), (Failure, "standby abort"), (Json, "standby resume"), (Failure, "standby promote"), (Json, "standby demote"),
];

/// A member with hostile text wherever text can be stored, and the files that the commands read.
struct Scene {
    server: Server,
    lease: i64,
}

impl Scene {
    async fn new() -> Scene {
        let mut server =
            Server::prepare(Kind::Keystead, &["--bcrypt-cost=4"], &[]).expect("it is built");
        let member = format!("{HOSTILE}={}", server.flag("--initial-advertise-peer-urls"));
        server.set_flag("--name", HOSTILE);
        server.set_flag("--initial-cluster", &member);
        server.restart().await;
        let client = connect(&server);
        let lease = client.grant(std::time::Duration::from_secs(3600)).await;
        let lease = lease.expect("granted").lease;
        let process = json!({"host": HOSTILE, "program": HOSTILE, "pid": 1, "since": 0});
        let endpoint =
            json!({"Addr": "10.0.0.1:80", "Metadata": {"zone": HOSTILE}, "Process": process});
        for (key, value, lease) in [
            (format!("key{HOSTILE}"), HOSTILE.to_owned(), 0),
            (
                format!("services/{HOSTILE}/10.0.0.1:80"),
                endpoint.to_string(),
                0,
            ),
            (format!("l{HOSTILE}/{lease:x}"), String::new(), lease),
            (format!("leased{HOSTILE}"), String::new(), lease),
        ] {
            let put = client.put_with(Put {
                lease,
                ..Put::new(key, value)
            });
            put.await.expect("written");
        }
        for (name, text) in [
            (
                "keys.json",
                json!({"prefix": "", "keys": {format!("i{HOSTILE}"): HOSTILE}}).to_string(),
            ),
            ("services.yaml", "services: []".to_owned()),
            ("template", format!("{{{{ key('key{HOSTILE}') }}}}")),
        ] {
            fs::write(server.directory().join(name), text).expect("a file");
        }
        let scene = Scene { server, lease };
        finish(&mut scene.command("once --every 1h job -- printf %s @").await).await;
        let _backup = Running::start(
            &mut scene
                .command("backup run backup --write-interval 50ms")
                .await,
        );
        eventually("a backup", async || {
            let (code, listing, _) =
                finish(&mut scene.command("backup list backup -w json").await).await;
            (code == 0 && listing.contains("revision")).then_some(())
        })
        .await;
        scene
    }

    async fn words(&self, line: &str) -> Vec<String> {
        let mut line = line.replace("LEASE", &format!("{:x}", self.lease));
        if line.contains("LEARNER") {
            let members = connect(&self.server)
                .members()
                .await
                .expect("a list")
                .members;
            let learner = members
                .iter()
                .find(|it| it.is_learner)
                .expect("it was added");
            line = line.replace("LEARNER", &format!("{:x}", learner.id));
        }
        line.split(' ').map(|it| it.replace('@', HOSTILE)).collect()
    }

    async fn command(&self, line: &str) -> Command {
        let mut command = command(&self.server, self.words(line).await);
        command.current_dir(self.server.directory());
        let empty_transaction = self.server.directory().join("input");
        fs::write(&empty_transaction, "\n\n\n").expect("a file");
        command.stdin(fs::File::open(empty_transaction).expect("it exists"));
        command
    }
}

fn finite_commands() -> impl Iterator<Item = (Prints, &'static str)> {
    COMMANDS
        .iter()
        .copied()
        .filter(|(prints, _)| !matches!(prints, JsonStream | Log))
}

fn acts_on_a_terminal(text: &str) -> bool {
    text.contains("\x1b]") || text.contains(['\x07', '\u{9b}'])
}

#[tokio::test]
async fn the_table_has_every_command() {
    let missing = command_names().await;
    let is_listed = |name| {
        COMMANDS.iter().any(|(_, line)| {
            format!("{line} ")
                .replace(' ', "-")
                .starts_with(&format!("{name}-"))
        })
    };
    assert_eq!(
        Vec::from_iter(missing.iter().filter(|name| !is_listed(name.as_str()))),
        [""; 0]
    );
}

#[tokio::test]
async fn every_command_prints_json_or_refuses_it() {
    let scene = Scene::new().await;
    for &(prints, line) in COMMANDS {
        let mut command = scene.command(&format!("-w json {line}")).await;
        let (code, output, errors) = match prints {
            JsonStream | Log => first_output(&mut command, prints).await,
            _ => finish(&mut command).await,
        };
        let mut values = serde_json::Deserializer::from_str(&output).into_iter::<Value>();
        let is_json = !output.is_empty()
            && values.all(|it| it.is_ok_and(|it| it.is_object() || it.is_array()));
        let is_expected = match prints {
            Json | EtcdctlJson | JsonStream => is_json,
            EtcdctlText => code == 0 && !is_json,
            Nothing | Log => code == 0 && output.is_empty(),
            Refusal => code == 4 && output.is_empty(),
            Failure => code != 0 && output.is_empty(),
        };
        assert!(
            is_expected,
            "{line}: {prints:?}, but {code}, {output:?}, {errors:?}"
        );
    }
}

/// Stops a command once it has started its work.
async fn first_output(command: &mut Command, prints: Prints) -> (i32, String, String) {
    let mut running = Running::start(command);
    if prints == Log {
        running.reports("").await;
        running.send(rustix::process::Signal::KILL);
    }
    let line = next_line(&mut running.output).await;
    (0, line.unwrap_or_default(), String::new())
}

#[tokio::test]
async fn only_etcdctls_commands_pass_control_characters_into_a_pipe() {
    let (scene, mut escaped) = (Scene::new().await, 0);
    for (prints, line) in finite_commands() {
        let (_, output, errors) = finish(&mut scene.command(line).await).await;
        // etcdctl quotes the names that `member add` prints.
        let is_exact = matches!(prints, EtcdctlJson | EtcdctlText | Refusal)
            && !line.starts_with("member add");
        let has_text = output.contains("]0;title");
        assert_eq!(
            acts_on_a_terminal(&output),
            is_exact && has_text,
            "{line}: {output:?}"
        );
        assert!(!acts_on_a_terminal(&errors), "{line}: {errors:?}");
        escaped += usize::from(has_text && !is_exact);
    }
    assert!(
        escaped >= 10,
        "only {escaped} commands have printed the text"
    );
}

#[tokio::test]
#[ignore = "needs script"]
async fn no_command_passes_control_characters_to_a_terminal() {
    if Command::new("script").arg("-V").output().await.is_err() {
        return skip("util-linux's `script` is missing, so there is no terminal");
    }
    let (scene, mut escaped) = (Scene::new().await, 0);
    let formats = [
        "member list -w table",
        "member list -w json",
        "once --list -w json",
        "get k --prefix -w protobuf",
    ];
    for line in formats
        .into_iter()
        .chain(finite_commands().map(|(_, line)| line))
    {
        let words = scene.words(line).await.join("' '");
        let mut script = Command::new("script");
        script.args([
            "-qec",
            &format!("\"$KEYSTEAD\" '{words}' < input"),
            "/dev/null",
        ]);
        script.env("KEYSTEAD", keystead()).env("SHELL", "/bin/sh");
        script.env("ETCDCTL_ENDPOINTS", scene.server.address().to_string());
        script.env("ETCDCTL_COMMAND_TIMEOUT", "60s");
        let (_, shown, _) = finish(
            script
                .current_dir(scene.server.directory())
                .stdin(Stdio::null()),
        )
        .await;
        assert!(!acts_on_a_terminal(&shown), "{line}: {shown:?}");
        escaped += usize::from(shown.contains("]0;title"));
    }
    assert!(
        escaped >= 25,
        "only {escaped} commands have printed the text"
    );
}
