//! Returns a client to its first member some minutes after it had to leave, so that clients spread
//! out again after a restart.
//!
//! The current connection serves everything until a new one has proved to lead to that member, and
//! the member to serve. So a failed attempt costs only its dial, and the balancer never learns of
//! it.

use std::ops::Range;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::{LeaseRevokeResponse, LeaseTimeToLiveRequest};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

use super::attempts::Attempt;
use crate::channel::grpc::classification::Classification;
use crate::channel::transport::connection::{Connection, Head};
use crate::channel::{Address, Boxed, Channel, Effect, frame, rpc};
use crate::mutex::Mutex;

/// The time before each attempt. It spreads the handshakes, and lets a rolling restart finish.
const DELAY_MILLIS: Range<u64> = 60_000..300_000;
/// A random load balancer misses one of three members this often for 4 % of its clients.
const MAX_ATTEMPTS: usize = 8;
/// A member that needs longer for a handshake and one call should not get more clients.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(5);
/// A member that the client leaves sooner, such as a standby after the login, is not its home.
const MIN_STAY: Duration = Duration::from_secs(1);

/// Where a client belongs and where it is. Dropping it ends the attempts.
#[derive(Default)]
pub(crate) struct Rebalancer {
    home: Option<Location>,
    /// That of the latest connection.
    current: Option<Location>,
    is_disabled: bool,
    task: Option<AbortHandle>,
}

/// Where a connection leads.
#[derive(Clone)]
struct Location {
    address: Address,
    cluster: u64,
    member: u64,
    reached: Instant,
}

impl Rebalancer {
    /// The home and the current location, if they are different members.
    fn displacement(&self) -> Option<(Location, Location)> {
        let (home, current) = self.home.clone().zip(self.current.clone())?;
        (home.member != current.member && !self.is_disabled).then_some((home, current))
    }
}

impl Drop for Rebalancer {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

impl Location {
    fn of(connection: &Connection, response: Bytes) -> Option<Location> {
        // This message has only the header, with which all responses of etcd's API begin.
        let LeaseRevokeResponse { header } = frame::decode(response).ok()?;
        let header = header.filter(|it| it.member_id != 0)?;
        Some(Location {
            address: connection.address().clone(),
            cluster: header.cluster_id,
            member: header.member_id,
            reached: Instant::now(),
        })
    }
}

impl Channel {
    /// Notes which member has sent the first response on a connection.
    pub(crate) fn locate(&self, connection: &Connection, path: &str, response: &Bytes) {
        if connection.has_responded() || !path.starts_with("/etcdserverpb.") {
            return;
        }
        let Some(location) = Location::of(connection, response.clone()) else {
            return;
        };
        self.cluster_check
            .reached(location.cluster, connection.name());

        // Behind one address, even a client that was never displaced may reach several members.
        let has_reconnected = self.counters().reconnections.load(Ordering::Relaxed) > 0;
        let mut rebalancer = self.rebalancer.lock();
        rebalancer.home.take_if(|it| {
            !has_reconnected || it.reached.elapsed() < MIN_STAY || it.cluster != location.cluster
        });
        rebalancer.home.get_or_insert_with(|| location.clone());
        rebalancer.current = Some(location);

        let is_running = rebalancer.task.as_ref().is_some_and(|it| !it.is_finished());
        if !is_running && rebalancer.displacement().is_some() {
            rebalancer.task = Some(self.start_rebalancing());
        }
    }

    /// For a client with a stream that cannot move.
    pub(crate) fn disable_rebalancing(&self) {
        self.rebalancer.lock().is_disabled = true;
    }

    fn start_rebalancing(&self) -> AbortHandle {
        // Without the owners of tasks, because this one would otherwise keep itself alive.
        let channel = Channel {
            member_sync: None,
            rebalancer: Arc::default(),
            is_for_waiting_thread: false,
            ..self.clone()
        };
        channel.disable_rebalancing();
        let task = channel.rebalance(Arc::downgrade(&self.rebalancer));
        self.tasks().spawn(task).abort_handle()
    }

    fn rebalance(self, shared: Weak<Mutex<Rebalancer>>) -> Boxed<'static, Option<()>> {
        Box::pin(async move {
            for _ in 0..MAX_ATTEMPTS {
                sleep(Duration::from_millis(fastrand::u64(DELAY_MILLIS))).await;
                let (home, current) = shared.upgrade()?.lock().displacement()?;
                if let Ok(Some((connection, reached))) =
                    timeout(ATTEMPT_LIMIT, self.try_return(home, current)).await
                {
                    // A stream that cannot move may have opened during the attempt.
                    shared.upgrade()?.lock().displacement()?;
                    self.balancer.move_to(connection);
                    shared.upgrade()?.lock().current = Some(reached);
                    break;
                }
            }

            let shared = shared.upgrade()?;
            let mut rebalancer = shared.lock();
            rebalancer.home = rebalancer.current.clone();
            Some(())
        })
    }

    async fn try_return(
        &self,
        home: Location,
        current: Location,
    ) -> Option<(Connection, Location)> {
        let connection = self
            .balancer
            .dial_aside(&home.address, &current.address)
            .await?;
        let reached = Location::of(&connection, self.probe(&connection).await?)?;
        // A member that has replaced the first one has a new id.
        let is_substitute =
            reached.member != current.member && !reached.address.is_same_endpoint(&current.address);
        if reached.cluster != current.cluster || (reached.member != home.member && !is_substitute) {
            return None;
        }
        Some((connection, reached))
    }

    /// Makes a call that needs no permission, and that only a healthy member of a primary serves.
    async fn probe(&self, connection: &Connection) -> Option<Bytes> {
        let path = rpc::LEASE_TIME_TO_LIVE.path;
        let request = frame::encode(&LeaseTimeToLiveRequest::default()).ok()?;
        // The token may have expired, or be unknown to a member that has restarted.
        for _ in 0..2 {
            let token = self.token(path, &mut Attempt::default()).await.ok()?;
            let head = Head {
                path,
                requires_leader: true,
                token: self.token_header(token.as_ref()),
            };
            match connection
                .unary(&head, request.clone(), &mut false, None)
                .await
            {
                Err(failure) if Classification::of(&failure, Effect::Read).stale_token => {
                    let (auth, token) = token?;
                    auth.invalidate(&token);
                }
                response => return response.ok(),
            }
        }
        None
    }
}
