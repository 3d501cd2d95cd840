//! The reference deployment: members from `keystead init` on loopback, with mTLS and
//! authentication, started from their configuration files. Operator procedures are tested on it.
//! Its members are numbered from 1.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::Command;

use keystead_client::{Client, ConnectOptions};
use keystead_harness::eventually;
use tempfile::TempDir;

use crate::ports::free_ports;
use crate::process::{Process, read_log};
use crate::program::output_of;
use crate::server::keystead;

/// How many members a test can add later.
const SPARE_HOSTS: usize = 3;
/// For clients, peers and metrics.
const MEMBER_PORTS: u16 = 3;

/// A working directory with `cluster/`, the output of `keystead init`, and the running members.
pub struct Deployment {
    /// The first field, so that the members exit before their directory is deleted.
    members: BTreeMap<usize, Process>,
    /// The client port of each member, also of those that have not been added yet.
    ports: Vec<u16>,
    working_directory: TempDir,
}

impl Deployment {
    /// Starts the reference deployment, for which the README recommends three members. Besides
    /// `admin` it has the profile `app`, which is restricted to the keys below `app/`.
    pub async fn reference(count: usize) -> Deployment {
        let deployment = Deployment::running(count).await;
        deployment.run("cert user cluster app --prefix app/");
        for number in 1..=count {
            deployment.until_served("app", number).await;
        }
        deployment
    }

    /// Writes the directory of a cluster with `count` members, and starts none.
    pub fn init(count: usize) -> Deployment {
        let deployment = Deployment {
            members: BTreeMap::new(),
            ports: Vec::from_iter((0..count + SPARE_HOSTS).map(|_| free_ports(MEMBER_PORTS))),
            working_directory: tempfile::tempdir().expect("a directory"),
        };
        let hosts = Vec::from_iter((1..=count).map(|number| deployment.host(number)));
        deployment.run(&format!("init cluster {}", hosts.join(" ")));
        for number in 1..=count {
            deployment.configure(
                number,
                "bcrypt-cost: 4\nshards: 1\nwal-segment-bytes: 1048576",
            );
        }
        deployment
    }

    /// Starts a cluster, and waits until all members serve.
    pub async fn running(count: usize) -> Deployment {
        let mut deployment = Deployment::init(count);
        (1..=count).for_each(|number| deployment.start(number));
        for number in 1..=count {
            deployment.until_served("admin", number).await;
        }
        deployment
    }

    /// Repeats a command until it prints `text`, whether it succeeds or not.
    pub async fn until_printed(&self, words: &str, text: &str) {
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

    /// The `HOST:PORT` at which a member serves clients.
    pub fn host(&self, number: usize) -> String {
        format!("127.0.0.1:{}", self.ports[number - 1])
    }

    /// The URL at which a member serves its peers.
    pub fn peer_url(&self, number: usize) -> String {
        format!("https://127.0.0.1:{}", self.ports[number - 1] + 1)
    }

    /// The directory `cluster/`.
    pub fn directory(&self) -> PathBuf {
        self.working_directory.path().join("cluster")
    }

    /// A path in `cluster/`.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory().join(name)
    }

    /// Appends lines to a member's configuration.
    pub fn configure(&self, number: usize, lines: &str) {
        let file = File::options()
            .append(true)
            .open(self.path(&format!("m{number}/keystead.yaml")));
        writeln!(file.expect("a configuration"), "{lines}").expect("written");
    }

    /// Starts a stopped member from its configuration file, without waiting for it.
    pub fn start(&mut self, number: usize) {
        let configuration = format!("cluster/m{number}/keystead.yaml");
        let mut command = Process::launcher();
        command.arg(keystead()).current_dir(&self.working_directory);
        command.args(["serve", "--config-file", &configuration]);
        let member = Process::spawn(command, &self.log_file(number));
        assert!(self.members.insert(number, member).is_none());
    }

    /// Kills a member, and waits until it has exited.
    pub fn kill(&mut self, number: usize) {
        drop(self.members.remove(&number).expect("it was started"));
    }

    /// The process of a started member.
    pub fn member(&mut self, number: usize) -> &mut Process {
        self.members.get_mut(&number).expect("it was started")
    }

    /// The output of all starts of a member.
    pub fn log(&self, number: usize) -> String {
        read_log(&self.log_file(number))
    }

    /// Runs `keystead` with the administrator's profile. Returns all its output, as an error if it
    /// fails.
    pub fn try_run(&self, words: &str) -> Result<String, String> {
        let mut command = Command::new(keystead());
        command.args(words.split(' ')).env_clear();
        command.env("KEYSTEAD_PROFILE", "cluster/admin");
        let output = output_of(command.current_dir(&self.working_directory));
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() {
            Ok(text)
        } else {
            Err(text)
        }
    }

    /// Like [`Deployment::try_run`], for a command that must succeed.
    pub fn run(&self, words: &str) -> String {
        self.try_run(words)
            .unwrap_or_else(|text| panic!("{words}: {text}"))
    }

    /// A client with a profile for one member. It does not wait for a member that refuses it.
    pub fn client(&self, profile: &str, number: usize) -> Client {
        let options = ConnectOptions {
            endpoints: vec![format!("https://{}", self.host(number))],
            wait_for_server: false,
            ..ConnectOptions::from_profile(self.path(profile)).expect(profile)
        };
        Client::lazy(options).expect("an endpoint")
    }

    /// Waits until a member serves a linearizable read to a new connection.
    pub async fn until_served(&self, profile: &str, number: usize) {
        let read = async || self.client(profile, number).get("app/key").await.ok();
        eventually(&format!("m{number} to serve {profile}"), read).await;
    }

    fn log_file(&self, number: usize) -> PathBuf {
        self.working_directory.path().join(format!("m{number}.log"))
    }
}

impl Drop for Deployment {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for (number, member) in &self.members {
                eprintln!("the log of m{number}:\n{}", member.log());
            }
        }
    }
}
