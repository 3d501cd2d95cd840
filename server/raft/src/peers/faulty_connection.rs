//! A connection between simulated hosts with faults on a single connection: delayed, lost or
//! truncated data, and a limited bandwidth. turmoil itself can only break the link between two
//! hosts.

use std::cell::RefCell;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use turmoil::net::TcpStream;

thread_local! {
    static FAULTS: RefCell<Option<Rc<dyn NetworkFaults>>> = const { RefCell::new(None) };
}

/// The address of the host that dialled, and that of the one that accepted.
pub type Endpoints = (IpAddr, IpAddr);

/// What happens to a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteOutcome {
    /// It is delivered.
    Sent,
    /// It is delayed, with everything after it on this connection, as if a packet was lost and sent
    /// again.
    Late(Duration),
    /// This many bytes are delivered, then the connection breaks.
    Cut(usize),
    /// It is lost, with everything after it in this direction, and the connection stays open.
    Swallowed,
}

/// Chooses the faults of all connections on a thread.
pub trait NetworkFaults {
    /// Chooses what happens to the next write of `bytes` bytes (at least one).
    fn write_outcome(&self, endpoints: Endpoints, bytes: usize) -> WriteOutcome;

    /// Whether a new connection is refused.
    fn refuses(&self, endpoints: Endpoints) -> bool;

    /// The largest number of bytes that the next read returns; at least one.
    fn chunk(&self, endpoints: Endpoints) -> usize;

    /// The size of the parts in which data arrives; `None` if the bandwidth is unlimited.
    fn packet_bytes(&self, from: IpAddr, to: IpAddr) -> Option<usize>;

    /// Queues such a part on its link, and returns the time until it has passed.
    fn transmit(&self, from: IpAddr, to: IpAddr, bytes: usize) -> Duration;

    /// The time that the lookup of a name takes.
    fn lookup_time(&self) -> Duration;
}

/// Uses `faults` for all connections on this thread.
pub fn inject_faults(faults: Rc<dyn NetworkFaults>) {
    FAULTS.set(Some(faults));
}

fn with_faults<T>(sound: T, query: impl FnOnce(&dyn NetworkFaults) -> T) -> T {
    let faults = FAULTS.with_borrow(Clone::clone);
    faults.map_or(sound, |faults| query(&*faults))
}

/// Resolves `host:port` in the simulated network.
pub(super) async fn look_up(authority: &str) -> io::Result<Vec<SocketAddr>> {
    let takes = with_faults(Duration::ZERO, |faults| faults.lookup_time());
    if !takes.is_zero() {
        sleep(takes).await;
    }
    let (host, port) = authority.rsplit_once(':').unwrap_or_default();
    let port = port.parse().map_err(io::Error::other)?;
    Ok(vec![SocketAddr::new(turmoil::lookup(host), port)])
}

enum SendState {
    Open,
    /// Writes wait until the timer expires.
    Stalled(Pin<Box<Sleep>>),
    Swallows,
    Broken,
}

/// A connection with injected faults.
pub(crate) struct FaultyConnection {
    stream: TcpStream,
    endpoints: Endpoints,
    send_state: SendState,
    /// The other host and this one.
    inbound: (IpAddr, IpAddr),
    /// The next bytes to read, and when they have passed a link of limited bandwidth. Each
    /// connection has one packet on the link at a time, so connections share it fairly.
    packet: Option<(Bytes, Pin<Box<Sleep>>)>,
}

impl FaultyConnection {
    /// # Errors
    /// The stream is closed, or a fault refuses it.
    pub(crate) fn dialled(stream: TcpStream) -> io::Result<Self> {
        let endpoints = (stream.local_addr()?.ip(), stream.peer_addr()?.ip());
        if with_faults(false, |faults| faults.refuses(endpoints)) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        Self::between(endpoints, stream)
    }

    /// # Errors
    /// The stream is closed.
    pub(crate) fn accepted(stream: TcpStream) -> io::Result<Self> {
        let endpoints = (stream.peer_addr()?.ip(), stream.local_addr()?.ip());
        Self::between(endpoints, stream)
    }

    fn between(endpoints: Endpoints, stream: TcpStream) -> io::Result<Self> {
        Ok(Self {
            inbound: (stream.peer_addr()?.ip(), stream.local_addr()?.ip()),
            stream,
            endpoints,
            send_state: SendState::Open,
            packet: None,
        })
    }

    /// Puts up to `max_bytes` of what the other host has sent on the link.
    fn poll_packet(&mut self, cx: &mut Context<'_>, max_bytes: usize) -> Poll<io::Result<()>> {
        let mut bytes = vec![0; max_bytes];
        let mut packet = ReadBuf::new(&mut bytes);
        ready!(Pin::new(&mut self.stream).poll_read(cx, &mut packet))?;
        // turmoil returns one write at a time, where TCP would combine them.
        let mut length = 0;
        while length < packet.filled().len() {
            length = packet.filled().len();
            if length < max_bytes
                && Pin::new(&mut self.stream)
                    .poll_read(cx, &mut packet)?
                    .is_pending()
            {
                break;
            }
        }
        bytes.truncate(length);
        let (from, to) = self.inbound;
        let takes = with_faults(Duration::ZERO, |faults| faults.transmit(from, to, length));
        self.packet = Some((bytes.into(), Box::pin(sleep(takes))));
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for FaultyConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (from, to) = self.inbound;
        if self.packet.is_none()
            && let Some(max_bytes) = with_faults(None, |faults| faults.packet_bytes(from, to))
        {
            ready!(self.poll_packet(cx, max_bytes))?;
        }
        if let Some((bytes, passed)) = &mut self.packet {
            ready!(passed.as_mut().poll(cx));
            buf.put_slice(&bytes.split_to(bytes.len().min(buf.remaining())));
            self.packet.take_if(|(bytes, _)| bytes.is_empty());
            return Poll::Ready(Ok(()));
        }
        let endpoints = self.endpoints;
        let max = with_faults(usize::MAX, |faults| faults.chunk(endpoints));
        if max >= buf.remaining() {
            return Pin::new(&mut self.stream).poll_read(cx, buf);
        }
        let mut bytes = vec![0; max.max(1)];
        let mut chunk = ReadBuf::new(&mut bytes);
        ready!(Pin::new(&mut self.stream).poll_read(cx, &mut chunk))?;
        buf.put_slice(chunk.filled());
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for FaultyConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if let SendState::Open = self.send_state
            && !bytes.is_empty()
        {
            let endpoints = self.endpoints;
            match with_faults(WriteOutcome::Sent, |faults| {
                faults.write_outcome(endpoints, bytes.len())
            }) {
                WriteOutcome::Sent => {}
                WriteOutcome::Late(by) => self.send_state = SendState::Stalled(Box::pin(sleep(by))),
                WriteOutcome::Swallowed => self.send_state = SendState::Swallows,
                WriteOutcome::Cut(after) => {
                    self.send_state = SendState::Broken;
                    let part = &bytes[..after.min(bytes.len())];
                    if !part.is_empty() {
                        return Pin::new(&mut self.stream).poll_write(cx, part);
                    }
                }
            }
        }
        match &mut self.send_state {
            SendState::Open => {}
            SendState::Stalled(over) => {
                ready!(over.as_mut().poll(cx));
                self.send_state = SendState::Open;
            }
            SendState::Swallows => return Poll::Ready(Ok(bytes.len())),
            SendState::Broken => return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
        }
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
