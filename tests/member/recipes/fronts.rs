//! Runs each recipe as the manual has it, with other ports. A program that is missing is reported
//! as a skip.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use keystead_tests::{Process, Server, eventually, free_address, keystead};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use super::instance::Instance;
use super::load::Entrance;
use crate::nameserver::forwarders::{Forwarder, configure};
use crate::nameserver::haproxy::DEFAULTS;
use crate::nameserver::process::{Nameserver, get};
use crate::nameserver::programs::{from_conda, installed, recipe};

/// The running programs, and the entrances that they offer.
pub struct Fronts {
    pub entrances: Vec<(&'static str, Entrance)>,
    prometheus: Option<SocketAddr>,
    processes: Vec<Process>,
    nginxes: Vec<Process>,
    forwarders: Vec<Forwarder>,
    directory: TempDir,
}

impl Fronts {
    /// All instances listen on `port`.
    pub async fn start(server: &Server, nameserver: &Nameserver, port: u16) -> Fronts {
        let mut fronts = Fronts {
            entrances: Vec::new(),
            prometheus: None,
            processes: Vec::new(),
            nginxes: Vec::new(),
            forwarders: Vec::new(),
            directory: tempfile::tempdir().expect("a temporary directory"),
        };
        let with_dns = |text| {
            let recipe = recipe(text).replace("127.0.0.1:8600", &nameserver.dns.to_string());
            recipe.replace("$api:8080", &format!("$api:{port}"))
        };
        if let Some(program) = installed("prometheus") {
            fronts.start_prometheus(&program, nameserver);
        }
        if let Some(program) = installed("haproxy") {
            fronts.haproxy(&program, &with_dns("server-template")).await;
        }
        if let Some(program) = from_conda("nginx", "1.31.1").await {
            for (name, text) in [
                ("nginx-srv", "service=_api"),
                ("nginx-variable", "set $api"),
            ] {
                let (directory, address) = fronts.place(name);
                let recipe = listening_on(&with_dns(text), address);
                fs::write(directory.join("api.conf"), recipe).expect("it can be written");
                fronts.nginx(&program, &directory, address).await;
            }
            fronts.nginx_with_template(&program, server).await;
        }
        if let Some(program) = from_conda("traefik", "3.7.1").await {
            fronts.traefik(&program, server).await;
        }
        if let Some(upstream) = Forwarder::upstream("").await {
            fronts.forwarders = Forwarder::all(nameserver, &upstream).await;
            let entrance = |it: &Forwarder| (it.name, Entrance::Resolver(it.address, port));
            fronts
                .entrances
                .extend(fronts.forwarders.iter().map(entrance));
            fronts.forwarders.push(upstream);
        }
        fronts
    }

    /// Waits until the fronts with a template send this line of a header, whose name is in lower
    /// case.
    pub async fn send_header(&self, line: &str) {
        for (name, entrance) in self
            .entrances
            .iter()
            .filter(|it| it.0.ends_with("template"))
        {
            eventually(&format!("{name} to send {line}"), async || {
                let response = entrance.request().await.ok()?;
                response
                    .replace("X-Release", "x-release")
                    .contains(line)
                    .then_some(())
            })
            .await;
        }
    }

    /// Waits until these instances are Prometheus's only targets.
    pub async fn prometheus_scrapes(&self, instances: &[Instance]) {
        let Some(web) = self.prometheus else { return };
        let expected = BTreeSet::from_iter(instances.iter().map(|it| it.address.to_string()));
        eventually("Prometheus's targets", async || {
            let response: Value =
                serde_json::from_str(&get(web, "/api/v1/targets").await.1).ok()?;
            let targets = response["data"]["activeTargets"].as_array()?.iter();
            let targets =
                targets.filter_map(|it| Some(it["labels"]["instance"].as_str()?.to_owned()));
            (BTreeSet::from_iter(targets) == expected).then_some(())
        })
        .await;
    }

    /// A directory and an address for a new proxy.
    fn place(&mut self, name: &'static str) -> (PathBuf, SocketAddr) {
        let (directory, address) = (self.directory.path().join(name), free_address());
        fs::create_dir(&directory).expect("a new directory");
        self.entrances.push((name, Entrance::Proxy(address)));
        (directory, address)
    }

    fn start_prometheus(&mut self, program: &Path, nameserver: &Nameserver) {
        let recipe =
            recipe("scrape_configs").replace("127.0.0.1:8601", &nameserver.http.to_string());
        let (directory, web) = (self.directory.path(), free_address());
        let arguments = [
            format!(
                "--config.file={}",
                configure(directory, &recipe.replace("10s", "1s"))
            ),
            format!("--storage.tsdb.path={}/data", directory.display()),
            format!("--web.listen-address={web}"),
        ];
        self.processes.push(Process::start(
            program,
            &arguments.each_ref().map(String::as_str),
        ));
        self.prometheus = Some(web);
    }

    async fn haproxy(&mut self, program: &Path, recipe: &str) {
        let (directory, address) = self.place("haproxy");
        let frontend = format!("frontend proxy\n bind {address}\n default_backend api\n");
        let file = configure(&directory, &[DEFAULTS, recipe, &frontend].concat());
        let mut haproxy = Process::start(program, &["-f", &file]);
        haproxy.listens(address).await;
        self.processes.push(haproxy);
    }

    /// Starts nginx with the directory's `api.conf`.
    async fn nginx(&mut self, program: &Path, directory: &Path, address: SocketAddr) {
        let mut nginx = Process::start(
            program,
            &["-e", "stderr", "-c", &nginx_configuration(directory)],
        );
        nginx.listens(address).await;
        self.nginxes.push(nginx);
    }

    /// The template's command starts first, so its first reloads fail, as they may when a host
    /// boots.
    async fn nginx_with_template(&mut self, program: &Path, server: &Server) {
        let (directory, address) = self.place("nginx-template");
        let (nginx, configuration) = (program.to_string_lossy(), nginx_configuration(&directory));
        let reload = [
            "--",
            &nginx,
            "-e",
            "stderr",
            "-c",
            &configuration,
            "-s",
            "reload",
        ];
        let template = listening_on(recipe("| nginx"), address);
        self.template(server, &template, &directory.join("api.conf"), &reload)
            .await;
        self.nginx(program, &directory, address).await;
    }

    async fn traefik(&mut self, program: &Path, server: &Server) {
        let (directory, address) = self.place("traefik-template");
        self.template(
            server,
            recipe("loadBalancer"),
            &directory.join("api.yml"),
            &[],
        )
        .await;
        let arguments = [
            &format!("--providers.file.directory={}", directory.display()),
            &format!("--entrypoints.web.address={address}"),
            "--providers.providersThrottleDuration=100ms",
            "--global.checknewversion=false",
            "--global.sendanonymoususage=false",
        ];
        let mut traefik = Process::start(program, &arguments);
        traefik.listens(address).await;
        self.processes.push(traefik);
    }

    async fn template(&mut self, server: &Server, text: &str, file: &Path, reload: &[&str]) {
        let template = file.with_extension("j2");
        fs::write(&template, text).expect("it can be written");
        let endpoints = format!("--endpoints={}", server.address());
        let words = [
            &endpoints,
            "template",
            &template.to_string_lossy(),
            &file.to_string_lossy(),
        ];
        let process = Process::start(keystead(), &[&words, reload].concat());
        process.logs("wrote the file").await;
        self.processes.push(process);
    }
}

impl Drop for Fronts {
    fn drop(&mut self) {
        self.processes.clear();
        // nginx stops its workers only after SIGTERM.
        for nginx in &mut self.nginxes {
            nginx.stop(Signal::TERM);
        }
    }
}

fn listening_on(recipe: &str, address: SocketAddr) -> String {
    recipe.replace("listen 8000", &format!("listen {address}"))
}

fn nginx_configuration(directory: &Path) -> String {
    let at = directory.display();
    let kinds = ["client_body", "proxy", "fastcgi", "scgi", "uwsgi"];
    let paths = kinds
        .map(|kind| format!("{kind}_temp_path {at}/{kind};"))
        .concat();
    let http = format!("access_log off; {paths} include {at}/api.conf;");
    // Started by root, this build would give its workers a group that Debian lacks. For others the
    // line has no effect.
    let text = format!(
        "user root root; daemon off; pid {at}/pid; error_log stderr; events {{}} http {{ {http} }}"
    );
    configure(directory, &text)
}
