//! Performs the steps of `../lifecycles.py` in Rust. A candidate is closed by dropping its future.

use std::collections::HashMap;
use std::error::Error as StdError;
use std::fmt::Write as _;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use keystead_client::mutex::Mutex;
use keystead_client::{Client, ConnectOptions, Error, Leadership, LiveConfig, LockGuard, Session};
use tokio::runtime::{Builder, Runtime};
use tokio::task::{JoinHandle, block_in_place};

fn main() -> Result<()> {
    let runtime = Runtime::new()?;
    let mut subjects = HashMap::new();
    for line in std::io::stdin().lines() {
        let line = line?;
        let words: Vec<&str> = line.split(' ').collect();
        let (name, step) = words.split_first().context("an ID")?;
        if let ["connect", endpoint] = step {
            let subject = runtime.block_on(async { Subject::new(name, endpoint) })?;
            subjects.insert((*name).to_owned(), subject);
        }
        let subject = subjects.get_mut(*name).context("a connected ID")?;
        match step {
            ["config", state] => subject.open_config_on_own_runtime(state)?,
            _ => runtime.block_on(subject.perform(step))?,
        }
        println!("{}", subject.state()?);
    }
    Ok(())
}

/// The objects of one situation.
struct Subject {
    name: String,
    client: Client,
    shared: Arc<Shared>,
    session: Option<Session>,
    guard: Option<LockGuard>,
    candidate: Option<JoinHandle<()>>,
    config: Option<LiveConfig<String>>,
    idle_runtime: Option<Runtime>,
}

/// What the tasks and callbacks of a situation share.
#[derive(Default)]
struct Shared {
    terms: AtomicU32,
    notified: AtomicU32,
    leadership: Mutex<Option<Arc<Leadership>>>,
    is_unblocked: AtomicBool,
    gave_up: OnceLock<Error>,
}

impl Subject {
    fn new(name: &str, endpoint: &str) -> Result<Subject> {
        Ok(Subject {
            name: name.to_owned(),
            client: Client::lazy(ConnectOptions::new([endpoint.to_owned()]))?,
            shared: Arc::default(),
            session: None,
            guard: None,
            candidate: None,
            config: None,
            idle_runtime: None,
        })
    }

    async fn perform(&mut self, step: &[&str]) -> Result<()> {
        match step {
            ["connect", _] | ["state"] => {}
            ["session", _] => self.open_session().await?,
            ["lead", work, refusals] => self.lead(work, refusals, 0),
            ["lead", work, refusals, size] => self.lead(work, refusals, size.parse()?),
            ["config"] => self.open_config().await?,
            ["unblock"] => self.shared.is_unblocked.store(true, SeqCst),
            ["stop" | "close", "candidate"] => self.candidate.iter().for_each(JoinHandle::abort),
            ["close", "session"] => self.session.as_ref().context("a session")?.close().await?,
            ["close", "config"] => self.config.iter().for_each(LiveConfig::close),
            ["close", "client"] => self.client.shutdown().await?,
            _ => bail!("unknown step {step:?}"),
        }
        Ok(())
    }

    async fn open_session(&mut self) -> Result<()> {
        let session = self.client.session(Duration::from_secs(30)).await?;
        session.put_ephemeral(self.key("key"), "").await?;
        let lock = self.client.lock(self.key("lock")).with_session(&session);
        self.guard = Some(lock.lock().await?);
        self.session = Some(session.clone());
        let shared = self.shared.clone();
        tokio::spawn(async move {
            session.lost().await;
            shared.notified.fetch_add(1, SeqCst);
        });
        Ok(())
    }

    fn lead(&mut self, work: &str, refusals: &str, size: usize) {
        let mut election = self.client.election(self.key("election"));
        if let Some(session) = &self.session {
            election = election.with_session(session);
        }
        if refusals != "default" {
            election = election.with_retry_refusals(refusals == "retry");
        }
        let value = format!("{}-value", self.name);
        let value = value.clone() + &" ".repeat(size.saturating_sub(value.len()));
        let (shared, work) = (self.shared.clone(), work.to_owned());
        self.candidate = Some(tokio::spawn(async move {
            let work = |leadership| shared.clone().work(work.clone(), leadership);
            if let Err(error) = election.lead(value, work).await {
                shared.gave_up.get_or_init(|| error);
            }
        }));
    }

    async fn open_config(&mut self) -> Result<()> {
        let (of_parser, of_callback) = (self.shared.clone(), self.shared.clone());
        let parse = move |stored: &[u8]| {
            let value = String::from_utf8_lossy(stored).into_owned();
            of_parser.trigger("parser:", &value).map(|()| value)
        };
        let on_change = move |value: &String| {
            of_callback
                .trigger("callback:", value)
                .expect("a callback can only panic");
        };
        let opening = self.client.config(self.key("config"), parse);
        self.config = Some(opening.on_change(on_change).await?);
        Ok(())
    }

    fn open_config_on_own_runtime(&mut self, state: &str) -> Result<()> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(self.open_config())?;
        self.idle_runtime = (state == "idle_runtime").then_some(runtime);
        Ok(())
    }

    fn key(&self, last: &str) -> String {
        format!("{}/{last}", self.name)
    }

    fn state(&self) -> Result<String> {
        let kind_of =
            |error: Option<&Error>| error.map_or("none".into(), |it| format!("{:?}", it.kind));
        let (terms, notified) = (&self.shared.terms, &self.shared.notified);
        let mut state = format!("terms={terms:?} notified={notified:?}");
        if let Some(candidate) = &self.candidate {
            let active = !candidate.is_finished();
            let leads = self
                .shared
                .leadership
                .lock()
                .as_ref()
                .is_some_and(|it| it.held());
            let error = match active {
                true => "unknown".to_owned(),
                false => kind_of(self.shared.gave_up.get()),
            };
            write!(state, " active={active} leads={leads} error={error}")?;
        }
        if let Some(guard) = &self.guard {
            write!(state, " held={}", guard.held())?;
        }
        if let Some(config) = &self.config {
            let (value, error) = (config.current(), kind_of(config.error().as_ref()));
            write!(state, " value={value} config_error={error}")?;
        }
        Ok(state)
    }
}

impl Shared {
    async fn work(
        self: Arc<Self>,
        work: String,
        leadership: Arc<Leadership>,
    ) -> Result<(), Box<dyn StdError + Send + Sync>> {
        self.terms.fetch_add(1, SeqCst);
        *self.leadership.lock() = Some(leadership.clone());
        self.trigger("", &work)?;
        match work.as_str() {
            "invalid_call" => drop(leadership.put("", "").await?),
            "wait" => std::future::pending().await,
            _ => {}
        }
        Ok(())
    }

    /// Fails if `value` is `prefix` and one of the words for THROWN.
    fn trigger(&self, prefix: &str, value: &str) -> Result<(), &'static str> {
        match value.strip_prefix(prefix) {
            Some("error") => return Err("planted"),
            Some("exotic") => panic!("planted"),
            Some("block") => block_in_place(|| {
                while !self.is_unblocked.load(SeqCst) {
                    std::thread::sleep(Duration::from_millis(50));
                }
            }),
            _ => {}
        }
        Ok(())
    }
}
