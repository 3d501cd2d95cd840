//! The faults that apply to a group of connections: all those of a relay, or those that one member
//! opens to another.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Deserialize;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::Instant;

/// What happens to the bytes that travel in one direction.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Link {
    /// Delivers them.
    Open,
    /// Delivers them after this delay.
    Slow(Duration),
    /// Delivers this many bytes per second. The connections that one side has dialed share them
    /// evenly.
    Throttle(u32),
    /// Delivers them when the link is open again, like a network that drops packets. New
    /// connections are accepted but stay silent.
    Hold,
    /// Drops them. The connections break when the link is open again; before that, neither side
    /// notices the loss.
    Swallow,
    /// Drops them and the end of the stream. A connection stays silent even when the link is open
    /// again, until its next bytes break it.
    Discard,
    /// Delivers this many bytes of each connection, then breaks it.
    Ration(u64),
    /// Breaks all connections and refuses new ones.
    Refuse,
}

/// What a relay does with the request that it waits for.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Trap {
    /// Stalls the relay, and holds the request back until the relay is healed. The server's
    /// connection then stays open even if the client has given up, because a server drops the
    /// requests of a closed connection.
    Request,
    /// Forwards the request, stalls the relay, and holds that connection back until the relay is
    /// healed.
    Response,
    /// Refuses all connections, and keeps the request for
    /// [`Relay::deliver`](crate::Relay::deliver).
    Intercept,
}

/// Whether these bytes begin with the request that a trap waits for.
pub(crate) type Matcher = Box<dyn Fn(&[u8]) -> bool + Send + Sync>;

pub(crate) struct Route {
    pub state: watch::Sender<State>,
    pub carried_bytes: AtomicU64,
    /// For requests and for responses: when a throttled link will have delivered the bytes that it
    /// has accepted.
    pub busy_until: Mutex<[Instant; 2]>,
}

pub(crate) struct State {
    /// Each connection goes to a random one. Never empty.
    pub targets: Vec<SocketAddr>,
    /// From the side that connects to the target.
    pub requests: Link,
    pub responses: Link,
    /// Holds back both directions, whatever their links are.
    pub is_stalled: bool,
    /// A connection breaks when this changes.
    pub breaks: u64,
    pub trap: Option<(Trap, Matcher)>,
    pub has_sprung: bool,
    /// The clients whose connections a trap holds back.
    pub trapped: Vec<SocketAddr>,
    /// The last intercepted request, and its connection to the target.
    pub intercepted: Option<(Vec<u8>, TcpStream)>,
}

impl Route {
    pub fn to(target: SocketAddr) -> Arc<Route> {
        Arc::new(Route {
            state: watch::Sender::new(State {
                targets: vec![target],
                requests: Link::Open,
                responses: Link::Open,
                is_stalled: false,
                breaks: 0,
                trap: None,
                has_sprung: false,
                trapped: Vec::new(),
                intercepted: None,
            }),
            carried_bytes: AtomicU64::new(0),
            busy_until: Mutex::new([Instant::now(); 2]),
        })
    }

    pub fn change(&self, change: impl FnOnce(&mut State)) {
        self.state.send_modify(|state| {
            change(state);
            // The connections must break even if the link opens again before their tasks run.
            state.breaks += u64::from(state.refuses());
        });
    }

    pub fn heal(&self) {
        self.change(|state| {
            (state.requests, state.responses) = (Link::Open, Link::Open);
            state.is_stalled = false;
            state.trap = None;
            state.trapped.clear();
        });
    }

    /// Springs the trap if `bytes` contain its request. The caller completes an interception.
    pub fn spring(&self, client: SocketAddr, bytes: &[u8]) -> Option<Trap> {
        let mut sprung = None;
        self.state.send_if_modified(|state| {
            let armed = state
                .trap
                .take_if(|(_, begins)| (0..bytes.len()).any(|at| begins(&bytes[at..])));
            sprung = armed.map(|(trap, _)| trap);
            if let Some(Trap::Request | Trap::Response) = sprung {
                (state.has_sprung, state.is_stalled) = (true, true);
                state.trapped.push(client);
            }
            sprung.is_some()
        });
        sprung
    }
}

impl State {
    pub fn refuses(&self) -> bool {
        [self.requests, self.responses].contains(&Link::Refuse)
    }
}
