//! Accepts connections and forwards their bytes, with the faults of their route.

use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::io::{self, AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use super::route::{Link, Route, State, Trap};

/// How many chunks a slow or held link buffers. When it is full, the sender is blocked.
const CHUNKS: usize = 64;
const CHUNK_BYTES: usize = 64 << 10;
/// Connections take turns on a throttled link with this many bytes.
const PACKET_BYTES: usize = 1500;
/// A throttled link may be this far ahead of its rate, because timers are too coarse for single
/// packets.
const THROTTLE_SLACK: Duration = Duration::from_millis(5);

/// A port that forwards connections until it is dropped.
pub(crate) struct Listener {
    pub address: SocketAddr,
    accepting: AbortHandle,
}

impl Listener {
    /// `route_of` gets the address of each client. A client without a route is disconnected.
    pub async fn bind(
        address: SocketAddr,
        route_of: impl Fn(SocketAddr) -> Option<Arc<Route>> + Send + 'static,
    ) -> Listener {
        let listener = TcpListener::bind(address).await.expect("the port is free");
        let accepting = tokio::spawn(async move {
            // Aborting this task also aborts its connections.
            let mut connections = JoinSet::new();
            while let Ok((near, client)) = listener.accept().await {
                if let Some(route) = route_of(client) {
                    connections.spawn(Connection { route, client }.run(near));
                }
                while connections.try_join_next().is_some() {}
            }
        });
        Listener {
            address,
            accepting: accepting.abort_handle(),
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Requests,
    Responses,
}

/// A request that a trap has kept from the server.
type Caught = (Trap, Vec<u8>);

struct Connection {
    route: Arc<Route>,
    client: SocketAddr,
}

impl Connection {
    /// Returns when a side closes the connection or a fault breaks it.
    async fn run(self, near: TcpStream) {
        let mut state = self.route.state.subscribe();
        let (target, breaks) = {
            let now = state.borrow();
            let random = RandomState::new().hash_one(self.client) as usize;
            (now.targets[random % now.targets.len()], now.breaks)
        };
        let is_broken = |now: &State| now.refuses() || now.breaks != breaks;
        tokio::select! {
            biased;
            _ = state.wait_for(is_broken) => {}
            _ = self.connect(near, target) => {}
        }
    }

    async fn connect(&self, mut near: TcpStream, target: SocketAddr) -> io::Result<()> {
        let mut far = TcpStream::connect(target).await?;
        near.set_nodelay(true)?;
        far.set_nodelay(true)?;
        let ((near_in, near_out), (far_in, far_out)) = (near.split(), far.split());
        let caught = tokio::select! {
            caught = self.forward(Direction::Requests, near_in, far_out) => caught,
            _ = self.forward(Direction::Responses, far_in, near_out) => None,
        };
        match caught {
            Some((Trap::Intercept, request)) => self.route.change(|state| {
                (state.requests, state.responses) = (Link::Refuse, Link::Refuse);
                state.intercepted = Some((request, far));
                state.has_sprung = true;
            }),
            Some((_, request)) => {
                let mut state = self.route.state.subscribe();
                let is_released = |now: &State| !now.trapped.contains(&self.client);
                state.wait_for(is_released).await.expect("the route exists");
                drop(near);
                far.write_all(&request).await?;
                io::copy(&mut far, &mut io::sink()).await?;
            }
            None => {}
        }
        Ok(())
    }

    /// Forwards one direction until it ends or breaks. The end of the stream is an empty chunk,
    /// delayed like the others.
    async fn forward(
        &self,
        direction: Direction,
        mut from: ReadHalf<'_>,
        to: WriteHalf<'_>,
    ) -> Option<Caught> {
        let (chunks, arriving) = mpsc::channel(CHUNKS);
        let reading = async move {
            let mut buffer = vec![0; CHUNK_BYTES];
            loop {
                let read = from.read(&mut buffer).await.unwrap_or(0);
                let chunk = (Instant::now(), buffer[..read].to_vec());
                if chunks.send(chunk).await.is_err() || read == 0 {
                    // The earlier chunks must still be written, so do not end the connection yet.
                    std::future::pending::<()>().await;
                }
            }
        };
        tokio::select! {
            () = reading => None,
            caught = self.write(direction, arriving, to) => caught,
        }
    }

    async fn write(
        &self,
        direction: Direction,
        mut arriving: mpsc::Receiver<(Instant, Vec<u8>)>,
        mut to: WriteHalf<'_>,
    ) -> Option<Caught> {
        let (mut has_gap, mut rationed) = (false, 0);
        while let Some((sent, mut chunk)) = arriving.recv().await {
            let link = self.admit(direction, sent).await?;
            if link == Link::Discard {
                has_gap = true;
                continue;
            }
            // TCP never delivers bytes after a gap.
            if has_gap || chunk.is_empty() {
                break;
            }
            if direction == Direction::Requests
                && let Some(trap) = self.route.spring(self.client, &chunk)
                && trap != Trap::Response
            {
                return Some((trap, chunk));
            }
            let mut is_last = false;
            if let Link::Ration(bytes) = link {
                let left = bytes.saturating_sub(rationed);
                is_last = chunk.len() as u64 >= left;
                chunk.truncate(usize::try_from(left).unwrap_or(usize::MAX));
                rationed += chunk.len() as u64;
            }
            if self.deliver(direction, &chunk, &mut to).await.is_err() {
                // The receiver has exited. Let the other direction deliver the bytes that were held
                // back from it.
                tokio::task::yield_now().await;
                break;
            }
            let carried_bytes = &self.route.carried_bytes;
            carried_bytes.fetch_add(chunk.len() as u64, Relaxed);
            if is_last {
                break;
            }
        }
        None
    }

    /// Writes a chunk, in paced packets while the link is throttled.
    async fn deliver(
        &self,
        direction: Direction,
        mut chunk: &[u8],
        to: &mut WriteHalf<'_>,
    ) -> io::Result<()> {
        let link = || self.link(direction, &self.route.state.borrow());
        while !chunk.is_empty()
            && let Link::Throttle(bytes_per_sec) = link()
        {
            let (packet, rest) = chunk.split_at(chunk.len().min(PACKET_BYTES));
            let now = Instant::now();
            let due = {
                let busy_until = &mut self.route.busy_until.lock()[direction as usize];
                *busy_until =
                    now.max(*busy_until) + Duration::from_secs(packet.len() as u64) / bytes_per_sec;
                *busy_until - THROTTLE_SLACK
            };
            if due > now {
                tokio::time::sleep_until(due).await;
            }
            to.write_all(packet).await?;
            chunk = rest;
        }
        to.write_all(chunk).await
    }

    /// Waits while a chunk is held back, and returns the link that it then meets. `None` if the
    /// connection must break.
    async fn admit(&self, direction: Direction, sent: Instant) -> Option<Link> {
        let mut state = self.route.state.subscribe();
        let mut is_lost = false;
        loop {
            let link = self.link(direction, &state.borrow_and_update());
            match link {
                Link::Open | Link::Discard | Link::Ration(_) | Link::Throttle(_) => {
                    return (!is_lost).then_some(link);
                }
                Link::Slow(delay) => {
                    tokio::time::sleep_until(sent + delay).await;
                    return (!is_lost).then_some(link);
                }
                Link::Hold => {}
                Link::Swallow => is_lost = true,
                Link::Refuse => return None,
            }
            state.changed().await.ok()?;
        }
    }

    fn link(&self, direction: Direction, state: &State) -> Link {
        match direction {
            _ if state.is_stalled || state.trapped.contains(&self.client) => Link::Hold,
            Direction::Requests => state.requests,
            Direction::Responses => state.responses,
        }
    }
}
