//! The replicator's public interface. All its work runs on one thread of its own.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use futures::future::BoxFuture;
use keystead_client::{Client, ConnectOptions};
use keystead_proto::internal::{Promotion, Role};
use keystead_server::standby::{self, Report, Standby, Switchover};
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;

use crate::member::Member;
use crate::problem::Problem;
use crate::progress::Progress;
use crate::source::SourceControl;
use crate::{follow, leases, monitor, selection, switchover};

/// Replicates from a source, running alongside a member. The member's configuration needs the
/// replicator before the member starts, so creating it and starting it are separate steps.
pub struct SourceReplicator {
    /// For the feed and its snapshots.
    bulk: Client,
    /// For all other calls.
    control: Client,
    started: OnceLock<(Arc<Member>, Handle)>,
}

/// Stops the replicator when it is dropped.
pub struct Following {
    _stop: oneshot::Sender<()>,
}

impl SourceReplicator {
    /// Prepares to follow the source that `options` specify, without connecting.
    ///
    /// # Errors
    /// An endpoint is not valid.
    pub fn new(options: ConnectOptions) -> keystead_client::Result<Self> {
        // A source that refuses connections is reported at once, and asked again anyway.
        let options = ConnectOptions {
            wait_for_server: false,
            ..options
        };
        Ok(Self {
            bulk: Client::lazy(options.clone())?,
            control: Client::lazy(options)?,
            started: OnceLock::new(),
        })
    }

    /// Begins to feed the member, which must have this replicator in its configuration.
    ///
    /// # Errors
    /// The thread could not be started, or the replicator was started before.
    pub fn start(&self, standby: Standby) -> io::Result<Following> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let member = Arc::new(Member {
            standby,
            source: SourceControl::new(self.control.clone()),
            progress: Mutex::new(Progress::new(Instant::now())),
            wants_refresh: watch::Sender::new(false),
            unanswered: Mutex::default(),
        });
        let started = self.started.set((member.clone(), runtime.handle().clone()));
        started.map_err(|_| io::Error::other("the replicator was started before"))?;
        let bulk = self.bulk.clone();
        let (stop, stopped) = oneshot::channel();
        let thread = std::thread::Builder::new().name("replicator".to_owned());
        thread.spawn(move || {
            runtime.block_on(async {
                tokio::select! {
                    () = monitor::run(&member) => {}
                    () = selection::run(&member) => {}
                    () = follow::run(&member, &bulk) => {}
                    () = leases::run(&member) => {}
                    _ = stopped => {}
                }
            });
            // A snapshot file that is still being checked is not needed any more.
            runtime.shutdown_background();
        })?;
        Ok(Following { _stop: stop })
    }

    /// Runs a part of a promotion on the replicator's thread. Dropping the returned future cancels
    /// the task, so an abort whose command has ended sends the source no further request.
    fn spawn<T: Send + 'static, F: Future<Output = Result<T, Problem>> + Send + 'static>(
        &self,
        part: impl FnOnce(Arc<Member>) -> F,
    ) -> BoxFuture<'_, Result<T, String>> {
        let mut task = JoinSet::new();
        if let Some((member, runtime)) = self.started.get() {
            task.spawn_on(part(member.clone()), runtime);
        }
        Box::pin(async move {
            let done = task.join_next().await.ok_or("the member is starting")?;
            let done = done.map_err(|_| "the member is stopping")?;
            done.map_err(|problem| problem.to_string())
        })
    }
}

impl standby::Replicator for SourceReplicator {
    fn report(&self) -> Report {
        let report = self.started.get().map(|(member, _)| {
            let (place, now) = (member.standby.place(), Instant::now());
            let mut progress = member.progress.lock();
            match place.role {
                Role::Standby => progress.reach(place.revision),
                _ if member.follows() => {}
                _ => progress.forget(now),
            }
            progress.report(now, place.role == Role::Standby)
        });
        Report {
            source: self.control.endpoints().to_vec(),
            ..report.unwrap_or_default()
        }
    }

    fn prepare(&self, promotion: Promotion) -> BoxFuture<'_, Result<Vec<String>, String>> {
        self.spawn(|member| async move { switchover::prepare(&member, promotion).await })
    }

    fn switch_over(&self, promotion: Promotion) -> BoxFuture<'_, Result<Switchover, String>> {
        self.spawn(|member| async move { switchover::run(&member, promotion).await })
    }

    fn release(&self, promotion: Promotion) -> BoxFuture<'_, Result<Vec<String>, String>> {
        self.spawn(|member| async move { switchover::release(&member, promotion).await })
    }
}
