//! How the client port treats HTTP/2 connections while the member cannot serve them.
//!
//! The balancers of grpc-java and C-core use every endpoint that completes its handshake, whatever
//! its calls return. So they get no handshake. All other clients do: operators' tools are among
//! them, and must reach the member to learn why it does not serve.

use std::cell::Cell;
use std::future::pending;
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::AsyncReadExt as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::HANDSHAKE_TIMEOUT;
use super::drain::{Departure, Drain};
use super::library::{Library, follows_connections};
use super::protocol::replay;
use super::socket::ClientSocket;

/// A client that sends more does not wait for the handshake, and is admitted.
const HELD_BYTES: usize = 4 << 10;
/// Long enough for a usual start, with its election.
const BRIEF_HOLD: Duration = Duration::from_secs(2);
/// A connection without a call by then is a spare one of a balancer.
const FIRST_CALL: Duration = Duration::from_secs(1);
/// The time between two GOAWAYs during a fault that may still be brief. Handshakes at this rate
/// leave even a small member time for its renewals.
const REDIRECT_GAP: Duration = Duration::from_millis(20);
/// The time between two GOAWAYs while all clients must leave.
const EVICTION_GAP: Duration = Duration::from_millis(1);

/// What becomes of connections. Each time a value other than `Open` is published, a round of GOAWAY
/// begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reception {
    /// All are served.
    #[default]
    Open,
    /// New ones are admitted. Open ones get GOAWAY only if a healthier member could have served
    /// one of their calls.
    Redirect,
    /// New ones of grpc-java and C-core wait for their handshake. The open ones of gRPC's own
    /// libraries get GOAWAY.
    Hold,
    /// The same, but they are closed after a short time.
    HoldBriefly,
    /// New ones of grpc-java and C-core are closed.
    Close,
    /// The same, and all other libraries get GOAWAY too. Some, such as tonic, lose a call to it.
    Evict,
}

impl Reception {
    /// Whether a connection of this `age` gets GOAWAY in this round, by the library of its first
    /// call.
    fn sends_away(self, library: Option<Library>, age: Duration) -> bool {
        match (self, library) {
            (Self::Open, _) => false,
            (_, None) => age >= FIRST_CALL,
            (Self::Evict, _) | (Self::Redirect, Some(Library::Keystead)) => true,
            (_, Some(library)) => library.is_grpc(),
        }
    }

    /// Returns at the next round of GOAWAY.
    pub(crate) async fn next_round(reception: &mut watch::Receiver<Self>) {
        while reception.changed().await.is_ok() {
            if *reception.borrow() != Self::Open {
                return;
            }
        }
        pending().await
    }
}

/// Returns when a connection that has just opened must send GOAWAY. One that still waits for its
/// turn when the member recovers stays open.
pub(super) async fn goaway_due(
    mut reception: watch::Receiver<Reception>,
    library: &Cell<Option<Library>>,
    drain: &Drain,
    departure: &Departure,
) {
    let opened = Instant::now();
    Reception::next_round(&mut reception).await;
    loop {
        let now = *reception.borrow_and_update();
        let gap = match now {
            Reception::Redirect => tokio::select! {
                () = departure.stranded() => REDIRECT_GAP,
                Ok(()) = reception.changed() => continue,
            },
            _ => EVICTION_GAP,
        };
        if now.sends_away(library.get(), opened.elapsed()) {
            tokio::select! {
                biased;
                Ok(_) = reception.wait_for(|it| *it != now) => continue,
                () = drain.paced(gap) => return,
            }
        }
        Reception::next_round(&mut reception).await;
    }
}

/// Returns the socket, unread, once its handshake may begin. `None` if it must be closed.
pub(super) async fn admit(
    mut socket: ClientSocket,
    reception: &mut watch::Receiver<Reception>,
) -> Option<ClientSocket> {
    let (mut first, arrived) = (BytesMut::new(), Instant::now());
    let is_brief = *reception.borrow() == Reception::HoldBriefly;
    loop {
        let now = *reception.borrow_and_update();
        let follows = follows_connections(&first);
        if now < Reception::Hold || follows == Some(false) || first.len() > HELD_BYTES {
            return Some(if first.is_empty() {
                socket
            } else {
                replay(first, socket)
            });
        }
        // Reading on shows when a client that is held gives up.
        let read = match (follows, now) {
            (None, _) => timeout(HANDSHAKE_TIMEOUT, socket.read_buf(&mut first))
                .await
                .ok()?,
            (_, Reception::Close | Reception::Evict) => return None,
            _ => tokio::select! {
                read = socket.read_buf(&mut first) => read,
                Ok(()) = reception.changed() => continue,
                () = sleep_until(arrived + BRIEF_HOLD), if is_brief => return None,
            },
        };
        read.ok().filter(|bytes| *bytes > 0)?;
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::future::join_all;
    use tokio::io::{AsyncWriteExt as _, duplex};

    use super::Reception::{Close, Evict, Hold, HoldBriefly, Open, Redirect};
    use super::*;

    /// The setting `MAX_CONCURRENT_STREAMS = 0`.
    const NO_STREAMS: [u8; 6] = [0, 3, 0, 0, 0, 0];

    fn greeting(settings: &[u8]) -> Vec<u8> {
        let head = [0, 0, settings.len() as u8, 4, 0, 0, 0, 0, 0];
        [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", &head[..], settings].concat()
    }

    #[tokio::test(start_paused = true)]
    async fn only_clients_that_follow_connections_are_held_or_closed() {
        let java = greeting(&[[0, 2, 0, 0, 0, 0], NO_STREAMS].concat());
        let (go, curl) = (greeting(&[]), greeting(&[0, 3, 0, 0, 0, 100]));
        // The client is held in all but the last reception.
        for (sent, receptions, is_admitted) in [
            (&java, &[Redirect][..], true),
            (&java, &[Evict], false),
            (&java, &[HoldBriefly], false),
            (&java, &[Hold, Hold, Open], true),
            (&java, &[Hold, Close], false),
            (&go, &[Hold], true),
            (&curl, &[Close], true),
        ] {
            let (mut client, server) = duplex(HELD_BYTES);
            client.write_all(sent).await.expect("it fits");
            let (sender, mut reception) = watch::channel(receptions[0]);
            let mut admitting = pin!(admit(Box::new(server), &mut reception));
            for next in &receptions[1..] {
                assert!(
                    timeout(9 * HANDSHAKE_TIMEOUT, &mut admitting)
                        .await
                        .is_err()
                );
                sender.send_replace(*next);
            }

            let admitted = timeout(HANDSHAKE_TIMEOUT, admitting)
                .await
                .expect("it is decided");
            assert_eq!(admitted.is_some(), is_admitted, "{receptions:?}");
            if let Some(mut socket) = admitted {
                let mut read = vec![0; sent.len()];
                socket.read_exact(&mut read).await.expect("nothing is lost");
                assert_eq!(&read, sent);
            }
        }
    }

    /// How many of 2,000 connections get GOAWAY if the member has this reception for a second.
    async fn goaways(reception: Reception, library: Option<Library>, is_stranded: bool) -> usize {
        let (sender, drain, library) = (
            watch::Sender::new(Open),
            Drain::default(),
            Cell::new(library),
        );
        let connections = (0..2000)
            .map(|_| sender.subscribe())
            .map(async |reception| {
                let departure = Departure::default();
                if is_stranded {
                    departure.note_stranded();
                }
                let due = goaway_due(reception, &library, &drain, &departure);
                timeout(Duration::from_secs(100), due).await
            });
        let fault = async {
            for next in [reception, Open] {
                tokio::time::sleep(Duration::from_millis(1010)).await;
                sender.send_replace(next);
            }
        };
        let (sent, ()) = tokio::join!(join_all(connections), fault);
        sent.iter().flatten().count()
    }

    #[tokio::test(start_paused = true)]
    async fn goaway_is_paced_spares_idle_connections_and_stops_with_the_fault() {
        for (reception, library, is_stranded, expected) in [
            (Redirect, None, false, 0..=0),
            (Redirect, Some(Library::Clientv3), false, 0..=0),
            (Redirect, Some(Library::Clientv3), true, 50..=50),
            (Redirect, Some(Library::Other), true, 0..=0),
            (Hold, None, false, 1000..=1010),
            (Hold, Some(Library::Keystead), false, 0..=0),
            (Evict, Some(Library::Other), false, 1000..=1010),
        ] {
            let sent = goaways(reception, library, is_stranded).await;
            assert!(
                expected.contains(&sent),
                "{reception:?}, {library:?}: {sent}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_held_client_that_gives_up_is_closed() {
        let (mut client, server) = duplex(HELD_BYTES);
        client
            .write_all(&greeting(&NO_STREAMS))
            .await
            .expect("it fits");
        drop(client);
        let (_sender, mut reception) = watch::channel(Hold);
        assert!(admit(Box::new(server), &mut reception).await.is_none());
    }
}
