//! A cluster of `keystead init` on loopback, whose members stop with the test.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Child, Command};

use keystead_client::{Client, ConnectOptions};
use keystead_tests::{eventually, free_address, keystead, output_of};
use tempfile::TempDir;

/// The directory with `cluster/`, and the running members by their numbers.
pub(super) struct Site {
    directory: TempDir,
    /// The client port of each member, also of those that have not been added yet.
    ports: Vec<u16>,
    members: BTreeMap<usize, Child>,
}

impl Site {
    /// Writes the directory of a cluster with `count` members, and starts none.
    pub(super) fn init(count: usize) -> Site {
        let site = Site {
            directory: tempfile::tempdir().expect("a directory"),
            ports: Vec::from_iter((0..=count).map(|_| three_free_ports())),
            members: BTreeMap::new(),
        };
        let hosts = Vec::from_iter((1..=count).map(|number| site.host(number)));
        site.run(&format!("init cluster {}", hosts.join(" ")));
        for number in 1..=count {
            site.configure(
                number,
                "bcrypt-cost: 4\nshards: 1\nwal-segment-bytes: 1048576",
            );
        }
        site
    }

    /// Starts a cluster, and waits until all members serve.
    pub(super) async fn running(count: usize) -> Site {
        let mut site = Site::init(count);
        (1..=count).for_each(|number| site.start(number));
        for number in 1..=count {
            site.until_served("admin", number).await;
        }
        site
    }

    /// Finds ports for the members up to this number.
    pub(super) fn reserve(&mut self, number: usize) {
        self.ports.resize_with(number, three_free_ports);
    }

    /// Repeats a command until it prints `text`, whether it succeeds or not.
    pub(super) async fn until_printed(&self, words: &str, text: &str) {
        let mut last = String::new();
        eventually(&format!("`{words}` to print {text:?}"), async || {
            let (Ok(printed) | Err(printed)) = self.try_run(words);
            if printed != last {
                println!("{words}: {printed}");
                last = printed;
            }
            last.contains(text).then_some(())
        })
        .await;
    }

    pub(super) fn host(&self, number: usize) -> String {
        format!("127.0.0.1:{}", self.ports[number - 1])
    }

    pub(super) fn peer_url(&self, number: usize) -> String {
        format!("https://127.0.0.1:{}", self.ports[number - 1] + 1)
    }

    /// A path in `cluster/`.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join("cluster").join(name)
    }

    /// Copies a profile or a member's certificates to where no command changes them. Returns the copy's name in `cluster/`.
    pub(super) fn leak(&self, name: &str) -> String {
        let copy = format!("../leaked-{name}");
        fs::create_dir(self.path(&copy)).expect("a new directory");
        for entry in fs::read_dir(self.path(name)).expect(name).flatten() {
            if entry.path().is_file() {
                fs::copy(entry.path(), self.path(&copy).join(entry.file_name())).expect("a copy");
            }
        }
        copy
    }

    /// Appends lines to a member's configuration.
    pub(super) fn configure(&self, number: usize, lines: &str) {
        let file = File::options()
            .append(true)
            .open(self.path(&format!("m{number}/keystead.yaml")));
        writeln!(file.expect("a configuration"), "{lines}").expect("written");
    }

    pub(super) fn start(&mut self, number: usize) {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log_file(number));
        let mut command = self.command(&format!(
            "serve --config-file cluster/m{number}/keystead.yaml"
        ));
        let member = command
            .stderr(log.expect("a log"))
            .spawn()
            .expect("it starts");
        assert!(self.members.insert(number, member).is_none());
    }

    pub(super) fn kill(&mut self, number: usize) {
        let mut member = self.members.remove(&number).expect("it was started");
        member
            .kill()
            .and_then(|()| member.wait())
            .expect("it exits");
    }

    pub(super) fn has_exited(&mut self, number: usize) -> bool {
        let member = self.members.get_mut(&number).expect("it was started");
        member.try_wait().expect("a status").is_some()
    }

    pub(super) fn log(&self, number: usize) -> String {
        fs::read_to_string(self.log_file(number)).expect("a log")
    }

    /// Runs `keystead` with the administrator's profile. Returns all its output, as an error if it fails.
    pub(super) fn try_run(&self, words: &str) -> Result<String, String> {
        let output = output_of(self.command(words).env("KEYSTEAD_PROFILE", "cluster/admin"));
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() {
            Ok(text)
        } else {
            Err(text)
        }
    }

    pub(super) fn run(&self, words: &str) -> String {
        self.try_run(words)
            .unwrap_or_else(|text| panic!("{words}: {text}"))
    }

    /// A client with a profile for one member. It does not wait for a member that refuses it.
    pub(super) fn client(&self, profile: &str, number: usize) -> Client {
        let options = ConnectOptions {
            endpoints: vec![format!("https://{}", self.host(number))],
            wait_for_server: false,
            ..ConnectOptions::from_profile(self.path(profile)).expect(profile)
        };
        Client::lazy(options).expect("an endpoint")
    }

    /// Waits until a member serves a linearizable read to a new connection.
    pub(super) async fn until_served(&self, profile: &str, number: usize) {
        let read = async || self.client(profile, number).get("app/key").await.ok();
        eventually(&format!("m{number} to serve {profile}"), read).await;
    }

    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(keystead());
        command
            .args(words.split(' '))
            .current_dir(&self.directory)
            .env_clear();
        command
    }

    fn log_file(&self, number: usize) -> PathBuf {
        self.directory.path().join(format!("m{number}.log"))
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for number in Vec::from_iter(self.members.keys().copied()) {
            self.kill(number);
            if std::thread::panicking() {
                eprintln!("the log of m{number}:\n{}", self.log(number));
            }
        }
    }
}

/// A member takes three ports in a row.
fn three_free_ports() -> u16 {
    loop {
        let [first, second, third] = [(); 3].map(|()| free_address().port());
        if [second, third] == [first + 1, first + 2] {
            return first;
        }
    }
}
