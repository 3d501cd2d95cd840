//! The recent load of a member. Counts are kept for the current period and the previous one, so
//! that a single call returns the rates of the last five to ten seconds.

use std::collections::HashMap;
use std::mem;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_proto::top::{DisconnectRequest, LoadResponse};
use keystead_state::Reader;
use parking_lot::Mutex;

use super::clients::{Client, Connections, Counts, Sums};
use super::connection::ConnectionLoad;
use super::paths::{self, Paths};
use super::request_key::RequestKey;

const PERIOD: Duration = Duration::from_secs(5);
/// The most leases for which a shard remembers who got them.
const GRANTED_LEASES: usize = 1 << 14;

/// The load of all shards.
pub(crate) struct Load {
    pub(crate) shards: Vec<Arc<ShardLoad>>,
    /// When the previous period and the current one began. The lock keeps a sample within one
    /// period.
    periods: Mutex<[Instant; 2]>,
    reader: Reader,
}

/// The load of one shard. Other threads take its locks only to begin a period, and to respond to an
/// operator.
#[derive(Default)]
#[repr(align(128))]
pub(crate) struct ShardLoad {
    connections: Mutex<Connections>,
    /// Of the previous period and the current one.
    paths: Mutex<[Paths; 2]>,
    granted: Mutex<HashMap<i64, Client>>,
}

impl Load {
    pub(crate) fn new(shards: usize, reader: Reader) -> Arc<Self> {
        Arc::new(Self {
            shards: (0..shards).map(|_| Arc::default()).collect(),
            periods: Mutex::new([Instant::now(); 2]),
            reader,
        })
    }

    /// Begins one period after another, for ever.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            tokio::time::sleep(PERIOD).await;
            self.begin_period();
        }
    }

    fn begin_period(&self) {
        let mut periods = self.periods.lock();
        *periods = [periods[1], Instant::now()];
        for shard in &self.shards {
            shard.connections.lock().begin_period();
            let mut paths = shard.paths.lock();
            paths[0] = mem::take(&mut paths[1]);
            drop(paths);
            let mut granted = shard.granted.lock();
            if granted.len() > GRANTED_LEASES / 2 {
                granted.retain(|id, _| self.reader.lease(*id).is_some());
            }
        }
    }

    /// Adds up the shards, without the member's id. With many connections this takes milliseconds.
    pub(crate) fn sample(&self, by_connection: bool) -> LoadResponse {
        let (mut open, mut closed, mut tables) = (Vec::new(), Vec::new(), Vec::new());
        let periods = self.periods.lock();
        for shard in &self.shards {
            let connections = shard.connections.lock();
            open.extend(connections.list_open());
            closed.extend(connections.list_closed());
            drop(connections);
            tables.extend(shard.paths.lock().clone());
        }
        let window_ms = periods[0].elapsed().as_millis() as u64;
        drop(periods);

        let exists = |id| self.reader.lease(id).is_some();
        let mut sums = Sums::new(by_connection);
        for (connection, counts) in open {
            let sum = sums.add(Some(Client::of(&connection)), counts);
            sum.connections += 1;
            sum.watches += connection.watches.get();
            sum.renewed_leases += connection.renewed_leases(&exists);
        }
        for (client, counts) in closed {
            sums.add(client, counts);
        }
        for shard in &self.shards {
            let granted = shard.granted.lock().clone();
            for (_, client) in granted.into_iter().filter(|(id, _)| exists(*id)) {
                sums.add(Some(client), Counts::default()).granted_leases += 1;
            }
        }
        LoadResponse {
            member_id: 0,
            window_ms: window_ms.max(1),
            clients: sums.busiest(),
            paths: paths::busiest(&tables),
        }
    }

    /// Closes the selected connections except `own`, and returns their number.
    pub(crate) fn disconnect(&self, request: &DisconnectRequest, own: &Arc<ConnectionLoad>) -> u64 {
        let mut count = 0;
        for shard in &self.shards {
            let open = shard.connections.lock().list_open();
            for (connection, _) in open {
                if !Arc::ptr_eq(&connection, own) && Client::of(&connection).is_selected(request) {
                    connection.disconnect.notify_one();
                    count += 1;
                }
            }
        }
        count
    }
}

impl ShardLoad {
    /// Registers a connection. Returns the slot for [`ShardLoad::close`], and its counters.
    pub(crate) fn open(&self, address: Option<SocketAddr>) -> (usize, Arc<ConnectionLoad>) {
        self.connections.lock().open(address)
    }

    pub(crate) fn close(&self, slot: usize) {
        self.connections.lock().close(slot);
    }

    /// Counts a call for its key. `bytes` are those of the request and the response.
    pub(crate) fn count_key(&self, RequestKey { key, is_write }: RequestKey<'_>, bytes: usize) {
        self.paths.lock()[1].count(key, is_write, bytes as u64);
    }

    /// Notes who got a lease. It counts for that client until it ends, also after the connection
    /// has closed.
    pub(crate) fn note_grant(&self, lease: i64, connection: &ConnectionLoad) {
        let mut granted = self.granted.lock();
        if granted.len() < GRANTED_LEASES {
            granted.insert(lease, Client::of(connection));
        }
    }
}
