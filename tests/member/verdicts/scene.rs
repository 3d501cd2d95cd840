//! The reference deployment, with a proxy at the client URL of each member.

use std::fs;
use std::net::SocketAddr;
use std::process::{Command, Output};
use std::time::Duration;

use keystead_tests::{Deployment, free_address, keystead, output_of};
use tokio::runtime::Handle;
use tokio::task::block_in_place;

use super::proxy::Proxy;
use super::steps::Steps;
use crate::security::caller::Caller;

pub(super) struct Scene {
    pub site: Deployment,
    /// Each proxy, with the address at which its member listens.
    proxies: Vec<(Proxy, SocketAddr)>,
    runtime: Handle,
}

impl Scene {
    /// Starts a cluster with the key `app/key`. The test's runtime needs threads for the proxies.
    pub(super) async fn start(members: usize) -> Scene {
        let mut scene = Scene {
            site: Deployment::init(members),
            proxies: Vec::new(),
            runtime: Handle::current(),
        };
        (1..=members).for_each(|number| scene.start_member(number));
        for number in 1..=members {
            scene.site.until_served("admin", number).await;
        }
        scene.site.until_printed("put app/key value", "OK").await;
        scene
    }

    /// Adds the standby `dr`, which calls the first member directly.
    pub(super) async fn add_standby(&mut self, members: usize) {
        let numbers = self.proxies.len() + 1..=self.proxies.len() + members;
        let host = |number| format!("m{number}={}", self.site.host(number));
        let hosts = Vec::from_iter(numbers.clone().map(host)).join(" ");
        self.site.run(&format!("cert standby cluster dr {hosts}"));
        for number in numbers {
            self.redirect(number, "standby-of", &self.site.host(1), self.proxies[0].1);
            self.start_member(number);
        }
        let status = "--profile cluster/dr status";
        self.site.until_printed(status, "OK: This standby").await;
    }

    /// A further proxy in front of the first member.
    pub(super) fn private_proxy(&self, steps: &Steps) -> Proxy {
        let _entered = self.runtime.enter();
        let (cluster, member) = (self.site.directory(), self.proxies[0].1);
        let proxy = Proxy::start(free_address(), &cluster, "m1", member);
        proxy.follow(steps);
        proxy
    }

    /// A command with the administrator's profile, whose words are separated by spaces.
    pub(super) fn command(&self, line: &str, steps: &Steps) -> Command {
        let mut command = Command::new(keystead());
        command.env_clear().args(line.split(' '));
        command.arg(steps.timeout_option());
        command.env("KEYSTEAD_PROFILE", self.site.path("admin"));
        command.current_dir(self.site.path(".."));
        command
    }

    /// Runs a command whose requests are the `steps`.
    pub(super) fn run(&self, line: &str, steps: &Steps) -> Output {
        self.proxies.iter().for_each(|(it, _)| it.follow(steps));
        let output = output_of(&mut self.command(line, steps));
        let uncounted = Steps::default();
        self.proxies.iter().for_each(|it| it.0.follow(&uncounted));
        output
    }

    /// Whether all members refuse the certificate of a profile. Their proxies accept any.
    pub(super) fn is_refused(&self, profile: &str) -> bool {
        let is_refused = async |member: SocketAddr| {
            let (profile, limit) = (self.site.path(profile), Duration::from_secs(60));
            let caller = Caller::connect(&profile, &member.to_string(), limit).await;
            caller.get("/version").await.is_err()
        };
        let mut members = self.proxies.iter().map(|(_, member)| *member);
        block_in_place(|| members.all(|it| self.runtime.block_on(is_refused(it))))
    }

    fn start_member(&mut self, number: usize) {
        let (host, member) = (self.site.host(number), free_address());
        self.redirect(number, "listen-client-urls", &host, member);
        self.site.start(number);
        let (address, name) = (host.parse().expect("an address"), format!("m{number}"));
        let proxy = Proxy::start(address, &self.site.directory(), &name, member);
        self.proxies.push((proxy, member));
    }

    /// Replaces an address in one key of a member's configuration.
    fn redirect(&self, number: usize, key: &str, from: &str, to: SocketAddr) {
        let file = self.site.path(&format!("m{number}/keystead.yaml"));
        let text = fs::read_to_string(&file).expect("a configuration");
        let edit = |line: &str| match line.starts_with(key) {
            true => line.replace(from, &to.to_string()) + "\n",
            false => format!("{line}\n"),
        };
        fs::write(file, String::from_iter(text.lines().map(edit))).expect("written");
    }
}
