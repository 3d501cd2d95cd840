//! `keystead-testbed serve`: executes each request on a thread of its own. `main.rs` describes the
//! protocol.

use std::any::Any;
use std::collections::{BTreeMap, HashMap};
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use keystead_harness::SmallDisk;
use keystead_testbed::{
    Deployment, Kind, Link, LossyDirectory, Network, Relay, Server, Trap, eventually, free_address,
    free_addresses, free_ports,
};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::runtime::Handle;

/// Bytes, with `None` for any byte.
type Pattern = Vec<Option<u8>>;
type Member = Mutex<Server>;
type LossyDisk = Mutex<LossyDirectory>;

#[derive(Deserialize)]
#[serde(tag = "op", rename_all = "snake_case", deny_unknown_fields)]
#[rustfmt::skip]
enum Request {
    Ports { count: u16 },
    Cluster { names: Vec<String>, #[serde(default)] etcd: bool, #[serde(default)] https: bool },
    Start {
        handle: u64,
        binary: Option<PathBuf>,
        #[serde(default)] flags: Vec<String>,
        #[serde(default)] environment: BTreeMap<String, String>,
    },
    Ready { handle: u64 },
    Kill { handle: u64 },
    Pause { handle: u64 },
    Resume { handle: u64 },
    Poll { handle: u64 },
    Deployment { members: usize },
    Relay { target: SocketAddr, address: Option<SocketAddr> },
    Balance { handle: u64, targets: Vec<SocketAddr> },
    Link { handle: u64, link: Link },
    Stall { handle: u64, stalled: bool },
    Retarget { handle: u64, target: SocketAddr },
    Trap { handle: u64, trap: Trap, patterns: Vec<Pattern>, unless: Vec<Pattern> },
    Heal { handle: u64 },
    Inspect { handle: u64 },
    Network {
        relays: Vec<SocketAddr>,
        targets: Vec<SocketAddr>,
        #[serde(default)] pids: Vec<u32>,
        #[serde(default)] members: Vec<u64>,
    },
    Isolate { handle: u64, member: usize, link: Link },
    Route { handle: u64, from: usize, to: usize, link: Link },
    LossyDisk {},
    CutPower { handle: u64, seed: u64 },
    SlowSyncs { handle: u64, delay_ms: u64 },
    SmallDisk { size_mib: u64 },
    Close { handle: u64 },
}

pub fn serve(runtime: &Handle) {
    let testbed = &Testbed::default();
    thread::scope(|scope| {
        for line in io::stdin().lines().map_while(Result::ok) {
            scope.spawn(move || {
                let response = testbed.respond(runtime, &line);
                // The driver may have exited.
                writeln!(io::stdout().lock(), "{response}").ok();
            });
        }
        // This also ends the requests that wait for a member.
        testbed.resources.lock().clear();
    });
}

/// The members, deployments, relays, networks and disks, by their handles.
#[derive(Default)]
struct Testbed {
    resources: Mutex<HashMap<u64, Arc<dyn Any + Send + Sync>>>,
    next_handle: AtomicU64,
}

impl Testbed {
    fn respond(&self, runtime: &Handle, line: &str) -> Value {
        let mut fields = match serde_json::from_str::<Map<String, Value>>(line) {
            Ok(fields) => fields,
            Err(error) => return json!({"id": null, "error": error.to_string()}),
        };
        let id = fields.remove("id");
        let execute = || -> Result<Value> {
            let request = serde_json::from_value(Value::Object(fields))?;
            runtime.block_on(self.execute(request))
        };
        // The library reports failures as a test does.
        let result = catch_unwind(AssertUnwindSafe(execute)).unwrap_or_else(|panic| {
            let message = panic.downcast_ref::<String>().map(String::as_str);
            Err(anyhow!("{}", message.unwrap_or("the testbed has panicked")))
        });
        match result {
            Ok(result) => json!({"id": id, "result": result}),
            Err(error) => json!({"id": id, "error": format!("{error:#}")}),
        }
    }

    async fn execute(&self, request: Request) -> Result<Value> {
        match request {
            Request::Ports { count } => return Ok(free_ports(count).into()),
            Request::Cluster { names, etcd, https } => return self.cluster(&names, etcd, https),
            Request::Start {
                handle,
                binary,
                flags,
                environment,
            } => {
                let member = self.get::<Member>(handle)?;
                let mut server = member.lock();
                if !is_running(&mut server) {
                    let program = binary.or_else(|| server.kind().program());
                    server.set_program(&program.context("etcd is not installed")?);
                    server.launch_with(&flags, &environment);
                }
                return Ok(server.pid().into());
            }
            Request::Ready { handle } => {
                let outcome = async || self.readiness(handle).await.transpose();
                eventually("the member to serve a read", outcome).await?;
            }
            Request::Kill { handle } => self.if_running(handle, Server::kill)?,
            Request::Pause { handle } => self.if_running(handle, Server::pause)?,
            Request::Resume { handle } => self.if_running(handle, Server::resume)?,
            Request::Poll { handle } => {
                let status = self.get::<Member>(handle)?.lock().ended();
                let code = status.and_then(|it| it.code().or(it.signal().map(|signal| -signal)));
                return Ok(json!(code));
            }
            Request::Deployment { members } => return Ok(self.deployment(members).await),
            Request::Relay { target, address } => {
                let relay = Relay::at(address.unwrap_or_else(free_address), target).await;
                let address = relay.address();
                return Ok(json!({"handle": self.insert(relay), "address": address}));
            }
            Request::Balance { handle, targets } => self.get::<Relay>(handle)?.balance(targets),
            Request::Link { handle, link } => self.get::<Relay>(handle)?.set(link),
            Request::Stall { handle, stalled } => self.get::<Relay>(handle)?.stall(stalled),
            Request::Retarget { handle, target } => self.get::<Relay>(handle)?.retarget(target),
            Request::Trap {
                handle,
                trap,
                patterns,
                unless,
            } => {
                let begins = move |bytes: &[u8]| {
                    begins_with(bytes, &patterns) && !begins_with(bytes, &unless)
                };
                self.get::<Relay>(handle)?.arm(trap, begins);
            }
            Request::Heal { handle } => self.get::<Relay>(handle)?.heal(),
            Request::Inspect { handle } => {
                let relay = self.get::<Relay>(handle)?;
                let (has_sprung, is_healthy) = (relay.has_sprung(), relay.is_healthy());
                return Ok(json!({"has_sprung": has_sprung, "is_healthy": is_healthy}));
            }
            Request::Network {
                relays,
                targets,
                pids,
                members,
            } => {
                let mut pids = Vec::from_iter(pids.into_iter().map(|pid| Arc::new(pid.into())));
                for member in members {
                    pids.push(self.get::<Member>(member)?.lock().watched_pid());
                }
                let network = Network::start(&relays, &targets, pids).await;
                return Ok(self.insert(network).into());
            }
            Request::Isolate {
                handle,
                member,
                link,
            } => self.get::<Network>(handle)?.isolate(member, link),
            Request::Route {
                handle,
                from,
                to,
                link,
            } => self.get::<Network>(handle)?.set(from, to, link),
            Request::LossyDisk {} => return Ok(self.lossy_disk().into()),
            Request::CutPower { handle, seed } => self.get::<LossyDisk>(handle)?.lock().cut(seed),
            Request::SlowSyncs { handle, delay_ms } => {
                let delay = Duration::from_millis(delay_ms);
                self.get::<LossyDisk>(handle)?.lock().disk.slow_syncs(delay);
            }
            Request::SmallDisk { size_mib } => return Ok(self.small_disk(size_mib).into()),
            Request::Close { handle } => {
                let resource = self.resources.lock().remove(&handle);
                // This may take long, so it happens without the lock.
                drop(resource);
            }
        }
        Ok(Value::Null)
    }

    fn cluster(&self, names: &[String], etcd: bool, https: bool) -> Result<Value> {
        let kind = if etcd { Kind::Etcd } else { Kind::Keystead };
        let peers = Vec::from_iter(names.iter().zip(free_addresses(names.len())));
        let listed = Vec::from_iter(
            peers
                .iter()
                .map(|(name, peer)| format!("{name}=http://{peer}")),
        );
        let flags = ["--initial-cluster".to_owned(), listed.join(",")];
        let mut members = Vec::new();
        for (name, peer) in peers {
            let peer_url = format!("http://{peer}");
            let server = Server::member(kind, name, peer, &peer_url, &flags);
            let mut server = server.context("etcd is not installed")?;
            if https {
                server.listen_encrypted();
            }
            let mut member = json!({
                "name": name,
                "endpoint": server.flag("--advertise-client-urls"),
                "peer_url": peer_url,
                "data": server.flag("--data-dir"),
                "log": server.log_path(),
            });
            member["handle"] = self.insert(Member::new(server)).into();
            members.push(member);
        }
        Ok(members.into())
    }

    /// `None` if the member does not serve yet. Other requests may use the member while this waits
    /// for its response.
    async fn readiness(&self, handle: u64) -> Result<Option<()>> {
        let read = {
            let member = self.get::<Member>(handle)?;
            let mut server = member.lock();
            anyhow::ensure!(
                is_running(&mut server),
                "the member does not run; its log:\n{}",
                server.log()
            );
            server.try_read()
        };
        Ok(read.await.ok())
    }

    fn if_running(&self, handle: u64, action: fn(&mut Server)) -> Result<()> {
        let member = self.get::<Member>(handle)?;
        let mut server = member.lock();
        if is_running(&mut server) {
            action(&mut server);
        }
        Ok(())
    }

    async fn deployment(&self, members: usize) -> Value {
        let deployment = Deployment::reference(members).await;
        let endpoints =
            Vec::from_iter((1..=members).map(|it| format!("https://{}", deployment.host(it))));
        let directory = deployment.directory();
        json!({"handle": self.insert(deployment), "directory": directory, "endpoints": endpoints})
    }

    fn lossy_disk(&self) -> Option<Value> {
        let directory = LossyDirectory::mount()?;
        let data = directory.data();
        Some(json!({"handle": self.insert(LossyDisk::new(directory)), "data": data}))
    }

    fn small_disk(&self, size_mib: u64) -> Option<Value> {
        let disk = SmallDisk::tmpfs(size_mib)?;
        let data = disk.path().join("data");
        Some(json!({"handle": self.insert(disk), "data": data}))
    }

    fn insert(&self, resource: impl Any + Send + Sync) -> u64 {
        let handle = self.next_handle.fetch_add(1, Relaxed);
        self.resources.lock().insert(handle, Arc::new(resource));
        handle
    }

    fn get<T: Any + Send + Sync>(&self, handle: u64) -> Result<Arc<T>> {
        let resource = self.resources.lock().get(&handle).cloned();
        let resource = resource.and_then(|it| it.downcast::<T>().ok());
        resource.with_context(|| {
            format!("handle {handle} is closed, or does not support this operation")
        })
    }
}

fn is_running(server: &mut Server) -> bool {
    server.is_started() && server.ended().is_none()
}

fn begins_with(bytes: &[u8], patterns: &[Pattern]) -> bool {
    patterns.iter().any(|pattern| {
        let mut pairs = pattern.iter().zip(bytes);
        bytes.len() >= pattern.len()
            && pairs.all(|(wanted, byte)| wanted.is_none_or(|it| it == *byte))
    })
}
