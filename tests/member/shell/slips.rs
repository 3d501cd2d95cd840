//! Walks the tree of commands on the reference deployment, and makes a shell's usual slips in each
//! valid line: an empty value, a surplus one, and a prefix without its slash. The command must refuse
//! the line and change nothing, unless [`ACCEPTED`] has the reason. The options come from `--help`,
//! and a command that is missing from [`LINES`] fails the test.

use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use keystead_client::{Client, KeyRange, Op, Put, Range, Txn};
use keystead_tests::{Deployment, Server, eventually, free_address, keystead};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;

use super::{command_names, connect, finish};
use Effect::*;

/// A command that has neither ended nor changed anything by then has not refused its line.
const LIMIT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What a valid line does. It runs after its slips, to show that they alone cause the refusals.
#[derive(Clone, Copy, PartialEq)]
enum Effect {
    /// It grants, deletes, overwrites or copies something.
    Changes,
    /// The same, and then it keeps running.
    KeepsChanging,
    /// It would change another kind of cluster. A slip must fail differently.
    Fails,
    /// It only reads, so only a surplus value is tried.
    Reads,
    /// The command only reads, and runs until it is stopped. So only its invalid forms are tried.
    Serves,
}

/// The lines run in this order. Options are written with `=`. The input follows `<`, with `|` for a
/// line break. Words in capitals stand for the values of [`Scene::placeholders`].
#[rustfmt::skip]
const LINES: &[(Effect, &str)] = &[
    (Reads, "get a b"), (Serves, "watch a b"), (Reads, "history app/k"), (Changes, "history --enable"),
    (Changes, "put app/k v"), (Changes, "put app/k < v"), (Changes, "export app/"),
    (Changes, "del app/k"), (Changes, "del app/ --prefix"), (Changes, "del app/a app/z --range"), (Changes, "del zone --from-key"),
    (Changes, "txn < |put app/k v|||"), (Changes, "txn < |del app/k|||"), (Changes, "txn < ||del app/ --prefix||"),
    (Reads, "txn < |get a b|||"), (Reads, "txn < mod(\"app/k\") > \"0\"||||"),
    (Changes, "import export.json --prefix=app/ --prune"), (Changes, "import plain.json --prefix=app/"),
    (Changes, "import plain.json --to-key=app/k"),
    (Changes, "undo SEEDED --within=app/ --force"), (Changes, "undo 1 --prefix=app/ --force"),
    (KeepsChanging, "make-mirror MIRROR --prefix=app/ --dest-prefix=copy/"),
    (Changes, "template template rendered --once"),
    (Changes, "lease grant 600"), (Reads, "lease list"), (Reads, "lease timetolive LEASE"),
    (Changes, "lease keep-alive LEASE --once"), (Changes, "lease revoke LEASE"),
    (Changes, "lock name -- true"), (Reads, "lock --list name"), (Changes, "lock --release name"), (KeepsChanging, "elect name value"),
    (Changes, "once job --every=1h -- true"), (Reads, "once --list job"), (Changes, "queue name --redrive"),
    (KeepsChanging, "register services/new FREE"), (Reads, "register --file=services.yaml --validate"),
    (Reads, "resolve services/api"), (Reads, "services services/"), (Serves, "dns --listen=FREE"), (Serves, "xds --listen=FREE"),
    (Changes, "maintenance start services/api 127.0.0.1:1"), (Changes, "maintenance end services/api 127.0.0.1:1"),
    (Changes, "maintenance start --host=127.0.0.1 --prefix=services/"), (Reads, "maintenance list services/"),
    (Changes, "maintenance end --host=127.0.0.1 --prefix=services/"),
    (Changes, "role add r"), (Changes, "role grant-permission r read app/k"), (Changes, "role grant-permission r read app/ --prefix"),
    (Changes, "role grant-permission r read a b --range"), (Changes, "role grant-permission r read zone --from-key"),
    (Changes, "role revoke-permission r a b"), (Changes, "role revoke-permission r app/ --prefix"), (Reads, "role get r"), (Reads, "role list"),
    (Changes, "user add ann:secret"), (Changes, "user add bob --interactive=false < secret|"),
    (Changes, "user passwd ann --interactive=false < other|"), (Changes, "user grant-role ann r"), (Reads, "user get ann"), (Reads, "user list"),
    (Changes, "user revoke-role ann r"), (Changes, "user delete ann"),
    (Reads, "auth status"), (Changes, "auth enable"), (Fails, "auth disable"),
    (Changes, "cert user cluster cy --prefix=app/ --read-prefix=config/ --role=r"), (Changes, "role delete r"),
    (Changes, "cert renew cluster cy"), (Changes, "cert revoke cluster cy"), (Reads, "cert list cluster"), (Fails, "cert admin cluster"),
    (Changes, "init other FREE"), (Changes, "cert relocate other m1=SPARE"), (Changes, "cert rotate-ca other prepare"),
    (Reads, "status"), (Reads, "top --once"), (Fails, "top disconnect 127.0.0.2 --of-user=nobody"), (Serves, "ui"),
    (Reads, "endpoint health"), (Reads, "endpoint status"), (Reads, "endpoint hashkv"), (Reads, "alarm list"), (Changes, "alarm disarm"),
    (Changes, "snapshot save saved"), (Reads, "snapshot status saved"), (Reads, "snapshot verify saved"), (Reads, "hashkv saved"),
    (Changes, "snapshot restore saved --data-dir=restored"), (Fails, "recover --data-dir=none --yes"),
    (KeepsChanging, "backup run another"), (Reads, "backup list backup"), (Reads, "backup verify backup"),
    (Changes, "backup restore backup --data-dir=replayed"),
    (Changes, "defrag"), (Changes, "compaction SEEDED"), (KeepsChanging, "check perf --prefix=app/perf/"),
    (Reads, "downgrade validate 3.5"), (Changes, "downgrade enable 3.5"), (Changes, "downgrade cancel"),
    (Reads, "member list"), (Changes, "member add new --learner --peer-urls=https://FREE"), (Changes, "member update LEARNER --peer-urls=https://SPARE"),
    (Fails, "member promote LEARNER"), (Fails, "move-leader LEARNER"), (Changes, "member remove LEARNER"),
    (Changes, "cert standby cluster dr SPARE"), (Changes, "cert member cluster JOINING"),
    (Reads, "version"), (Reads, "completion bash"), (Changes, "manual pages"),
    (Reads, "standby status"), (Fails, "standby abort"), (Changes, "standby resume"), (Fails, "standby promote"), (Changes, "standby demote"),
];

/// The global options are tried with this line.
const WITH_GLOBAL_OPTIONS: &str = "put app/k v";

/// The slips that a command accepts, by a part of their line, and why that is right.
#[rustfmt::skip]
const ACCEPTED: &[(&str, &str)] = &[
    ("put app/k ''", "a value may be empty"),
    ("elect name ''", "a value may be empty"),
    ("put app/k surplus < v", "the argument is the value, and stdin may belong to a loop"),
    ("put app/k < vsurplus|", "all of stdin is the value"),
    ("put app/k v --user=", "it overrides ETCDCTL_USER"),
    ("lock name surplus", "the words after the name are the program"),
    ("init other FREE surplus", "it is the host of a further member"),
    ("cert standby cluster dr SPARE surplus", "it is the host of a further member"),
    ("--reason=", "it is only displayed"),
    ("--prefix=services/ --prefix=", "it selects the services whose names have no slash"),
    ("check perf --prefix=app/perf ", "it refuses a prefix that has keys"),
];

/// A command line with its input.
#[derive(Clone)]
struct Call {
    words: Vec<String>,
    input: Option<String>,
}

impl Call {
    fn of(line: &str) -> Call {
        let (words, input) = line.split_once(" < ").unzip();
        Call {
            words: words.unwrap_or(line).split(' ').map(Into::into).collect(),
            input: input.map(Into::into),
        }
    }

    /// The number of words before those of a program.
    fn own_words(&self) -> usize {
        self.words.iter().take_while(|it| *it != "--").count()
    }

    fn with_word(&self, word: &str) -> Call {
        let mut call = self.clone();
        call.words.insert(self.own_words(), word.to_owned());
        call
    }

    fn with_input(&self, input: String) -> Call {
        let (words, input) = (self.words.clone(), Some(input));
        Call { words, input }
    }

    /// The lines with one value too many.
    fn surplus(&self) -> Vec<Call> {
        let mut slips = vec![self.with_word("surplus")];
        if let Some(input) = &self.input {
            slips.push(self.with_input(format!("{input}surplus|")));
        }
        slips.extend(self.in_transaction(|line| vec![line.with_word("surplus")]));
        slips
    }

    /// The lines in which a word after the first `names` ones is empty, or has lost its slash or
    /// the password `secret`.
    fn damaged(&self, names: usize) -> Vec<Call> {
        let mut slips = Vec::new();
        for (at, word) in self.words[..self.own_words()]
            .iter()
            .enumerate()
            .skip(names)
        {
            let emptied = (!word.starts_with("--")).then_some("");
            let without_password = word.strip_suffix("secret");
            for slip in [emptied, without_password, word.strip_suffix('/')]
                .into_iter()
                .flatten()
            {
                let mut call = self.clone();
                call.words[at] = slip.to_owned();
                slips.push(call);
            }
        }
        if self.input.is_some() {
            slips.push(self.with_input(String::new()));
        }
        slips.extend(self.in_transaction(|line| line.damaged(1)));
        slips
    }

    /// Makes slips in the one line that the input of a `txn` has.
    fn in_transaction(&self, slips: impl Fn(&Call) -> Vec<Call>) -> Vec<Call> {
        let Some(input) = self.input.as_ref().filter(|_| self.words[0] == "txn") else {
            return Vec::new();
        };
        let line = input.trim_matches('|');
        let replace = |slip: Call| self.with_input(input.replace(line, &slip.to_string()));
        slips(&Call::of(line)).into_iter().map(replace).collect()
    }
}

impl fmt::Display for Call {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = self
            .words
            .iter()
            .map(|it| if it.is_empty() { "''" } else { it });
        out.write_str(&Vec::from_iter(words).join(" "))?;
        self.input
            .iter()
            .try_for_each(|input| write!(out, " < {input}"))
    }
}

/// The cluster and the directory in which the lines run.
struct Scene {
    site: Deployment,
    admin: Client,
    mirror: Server,
    /// Has the commands' stdin and stderr, which must not count as changed files.
    streams: tempfile::TempDir,
    placeholders: Vec<(&'static str, String)>,
}

/// Everything that a command can change.
#[derive(PartialEq)]
struct State {
    revisions: [i64; 2],
    auth_revision: u64,
    members: Vec<Vec<String>>,
    files: Vec<(PathBuf, Option<SystemTime>)>,
}

impl Scene {
    async fn new() -> Scene {
        let (site, mirror) = tokio::join!(Deployment::running(1), Server::keystead());
        let admin = site.client("admin", 1).with_deadline(LIMIT);
        let lease = admin.grant(Duration::from_secs(3600)).await;
        let mut scene = Scene {
            placeholders: vec![
                ("LEASE", format!("{:x}", lease.expect("granted").lease)),
                ("MIRROR", mirror.address().to_string()),
                ("FREE", free_address().to_string()),
                ("JOINING", site.host(2)),
                ("SPARE", site.host(3)),
            ],
            streams: tempfile::tempdir().expect("a directory"),
            site,
            admin,
            mirror,
        };
        for (name, text) in [
            (
                "export.json",
                r#"{"prefix": "from/", "keys": {"from/k": "imported"}}"#,
            ),
            ("plain.json", r#"{"k": "imported"}"#),
            ("services.yaml", "services: []"),
            ("template", "text"),
        ] {
            fs::write(scene.directory().join(name), text).expect("a file");
        }
        scene.seed().await;

        let mut agent = scene.command(&Call::of("backup run backup --write-interval=50ms"));
        let mut agent = agent.spawn().expect("it starts");
        eventually("a backup", async || {
            scene.site.try_run("backup verify backup").ok()
        })
        .await;
        agent.kill().await.expect("it runs");
        scene
    }

    /// Writes a directory and its neighbour in one revision, with values that they never had.
    async fn seed(&mut self) {
        let value = format!(
            r#"{{"Addr": "127.0.0.1:1", "Metadata": {}}}"#,
            fastrand::u32(..)
        );
        let keys = ["app/k", "app-secrets/k", "services/api/127.0.0.1:1", "zone"];
        let puts = keys.map(|key| Op::Put(Put::new(key, value.clone())));
        let written = self.admin.txn(Txn::when([]).then(puts)).await;
        let revision = written.expect("written").header.revision;

        let members = self.admin.members().await.expect("a list").members;
        let learner = members
            .iter()
            .find(|it| it.is_learner)
            .map_or(0, |it| it.id);
        self.placeholders
            .retain(|(name, _)| !["SEEDED", "LEARNER"].contains(name));
        self.placeholders.extend([
            ("SEEDED", revision.to_string()),
            ("LEARNER", format!("{learner:x}")),
        ]);
    }

    fn directory(&self) -> PathBuf {
        self.site.directory().with_file_name("")
    }

    fn command(&self, call: &Call) -> Command {
        let fill = |word: &String| {
            let replace = |word: String, (name, value): &(&str, String)| word.replace(name, value);
            self.placeholders.iter().fold(word.clone(), replace)
        };
        let [input, errors] = ["input", "errors"].map(|it| self.streams.path().join(it));
        fs::write(
            &input,
            call.input.as_deref().unwrap_or_default().replace('|', "\n"),
        )
        .expect("a file");

        let mut command = Command::new(keystead());
        command
            .args(call.words.iter().map(fill))
            .current_dir(self.directory())
            .env("KEYSTEAD_PROFILE", "cluster/admin")
            .env("ETCDCTL_COMMAND_TIMEOUT", "60s")
            .stdin(fs::File::open(input).expect("it exists"))
            .stdout(std::process::Stdio::null())
            .stderr(fs::File::create(errors).expect("a file"))
            .kill_on_drop(true);
        command
    }

    /// Returns the error output if the command fails. One that keeps running is stopped as soon as
    /// it has changed something.
    async fn run(&self, call: &Call, effect: Effect) -> Result<(), String> {
        let (before, began) = (self.state().await, Instant::now());
        let mut child = self.command(call).spawn().expect("it starts");
        let status = loop {
            if let Ok(status) = tokio::time::timeout(POLL_INTERVAL, child.wait()).await {
                break status.expect("it has a status");
            }
            if began.elapsed() > LIMIT || (effect == KeepsChanging && self.state().await != before)
            {
                let pid = child.id().and_then(|id| Pid::from_raw(id as i32));
                kill_process(pid.expect("it runs"), Signal::TERM).expect("it runs");
                child.wait().await.expect("it ends");
                return Ok(());
            }
        };
        let errors = fs::read_to_string(self.streams.path().join("errors")).expect("text");
        status.success().then_some(()).ok_or(errors)
    }

    async fn state(&self) -> State {
        let revision = async |client: &Client| {
            let read = client.range(Range::new(KeyRange::key("none"))).await;
            read.expect("a read").header.revision
        };
        let members = self.admin.members().await.expect("a list").members;
        let mut files = Vec::new();
        list_files(&self.directory(), &mut files);
        State {
            revisions: [
                revision(&self.admin).await,
                revision(&connect(&self.mirror)).await,
            ],
            auth_revision: self
                .admin
                .auth_status()
                .await
                .expect("a status")
                .auth_revision,
            members: members.into_iter().map(|it| it.peer_urls).collect(),
            files,
        }
    }

    /// Tries the slips, and then the valid line. Returns what is wrong.
    async fn walk(&mut self, line: &Call, effect: Effect, slips: &[Call]) -> Vec<String> {
        let (mut faults, mut refusals) = (Vec::new(), Vec::new());
        self.seed().await;
        for slip in slips {
            let before = self.state().await;
            let fault = match self.run(slip, effect).await {
                Ok(()) => "is accepted".to_owned(),
                Err(errors) if self.state().await != before => format!("has an effect: {errors}"),
                Err(errors) => {
                    refusals.push((slip, errors));
                    continue;
                }
            };
            faults.push(format!("`{slip}` {fault}"));
            self.seed().await;
        }
        if effect == Serves {
            return faults;
        }

        match self.run(line, effect).await {
            Err(errors) if effect == Fails => {
                let unnoticed = refusals.iter().filter(|(_, refusal)| *refusal == errors);
                faults.extend(
                    unnoticed.map(|(slip, _)| format!("`{slip}` fails like the valid line")),
                );
            }
            Ok(()) if effect != Fails => {}
            result => faults.push(format!("the valid line `{line}` ends with {result:?}")),
        }
        faults
    }
}

/// Leaves out what the running member writes.
fn list_files(directory: &Path, files: &mut Vec<(PathBuf, Option<SystemTime>)>) {
    // A running command may remove a file at any time.
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    for path in BTreeSet::from_iter(entries.map(|it| it.path())) {
        if !path.ends_with("cluster/m1/data") && !path.ends_with("m1.log") {
            list_files(&path, files);
            let modified = path.metadata().and_then(|it| it.modified());
            files.push((path, modified.ok()));
        }
    }
}

/// The options with a value in the help of a command, each with an empty one.
async fn empty_options(names: &[String]) -> Vec<String> {
    let (_, help, _) = finish(Command::new(keystead()).args(names).arg("--help")).await;
    let lines = help.lines().map(str::trim_start);
    let options = lines.filter(|it| it.starts_with('-')).filter_map(|line| {
        let (name, rest) = line[line.find("--")?..].split_once(' ')?;
        rest.starts_with('<').then(|| format!("{name}="))
    });
    options.collect()
}

async fn slips_of(line: &Call, effect: Effect, names: usize) -> Vec<Call> {
    let mut slips = line.surplus();
    if matches!(effect, Reads | Serves) {
        return slips;
    }
    slips.extend(line.damaged(names));
    let mut options = empty_options(&line.words[..names]).await;
    if line.to_string() == WITH_GLOBAL_OPTIONS {
        options.extend(empty_options(&[]).await);
        assert!(options.contains(&"--endpoints=".to_owned()), "{options:?}");
    }
    slips.extend(options.iter().map(|it| line.with_word(it)));
    slips
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_command_refuses_an_empty_value_a_surplus_one_and_a_prefix_without_its_slash() {
    let (mut scene, commands) = tokio::join!(Scene::new(), command_names());
    let (mut unvisited, mut unused) = (commands.clone(), BTreeSet::from_iter(ACCEPTED));
    let mut faults = Vec::new();
    for &(effect, line) in LINES {
        let line = Call::of(line);
        let paths = (1..=line.words.len()).map(|count| line.words[..count].join("-"));
        let paths = Vec::from_iter(paths.take_while(|it| commands.contains(it)));
        unvisited.retain(|it| !paths.contains(it));

        let mut slips = slips_of(&line, effect, paths.len()).await;
        slips.retain(|slip| {
            let text = format!("{slip} ");
            let reason = ACCEPTED.iter().find(|(part, _)| text.contains(part));
            reason.inspect(|it| _ = unused.remove(it)).is_none()
        });
        let found = scene.walk(&line, effect, &slips).await;
        found.iter().for_each(|fault| println!("{fault}"));
        faults.extend(found);
    }

    faults.extend(
        unvisited
            .iter()
            .map(|name| format!("no line has the command {name}")),
    );
    faults.extend(
        unused
            .iter()
            .map(|(part, _)| format!("no slip has `{part}`")),
    );
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
