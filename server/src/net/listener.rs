//! The listening sockets for clients and members: TCP ports and Unix sockets. `RunningMember` binds
//! them, the acceptor accepts connections, and the shards serve those. This file never reads or
//! writes a connection.

use std::fs;
use std::io;
use std::net::{
    Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener as StdTcpListener, TcpStream as StdTcpStream,
};
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::UnixListener as StdUnixListener;
use std::path::{Path, PathBuf};
use std::time::Duration;

use keystead_raft::PeerListener;
use keystead_tls::Socket;
use socket2::{Domain, Protocol, SockAddr, SockRef, Socket as RawSocket, TcpKeepalive, Type};
use tokio::net::{TcpListener, TcpStream, UnixListener};

use crate::config::{Encryption, Listen, ListenAddress};

/// The most connections that the kernel queues until they are accepted.
const BACKLOG: i32 = 1024;
/// How long a connection may be silent before the kernel checks whether the peer is alive.
const TCP_KEEPALIVE: Duration = Duration::from_secs(30);

/// Bound listeners that are not served yet. Dropping them removes their socket files.
pub struct Bound {
    pub(super) listeners: Vec<(Listener, Encryption)>,
    addresses: Vec<ListenAddress>,
}

impl Bound {
    /// The bound addresses, with the actual ports in place of port 0.
    pub fn addresses(&self) -> &[ListenAddress] {
        &self.addresses
    }
}

/// The socket files of listeners that consensus serves. Dropping this removes the files.
pub struct SocketFiles {
    _files: Vec<SocketFile>,
}

impl Bound {
    /// Separates the listeners for other members from their socket files. The files must outlive
    /// the listeners.
    pub fn for_peers(self) -> (Vec<PeerListener>, SocketFiles) {
        let mut files = Vec::new();
        let listeners = self.listeners.into_iter().map(|(listener, encryption)| {
            let listener = match listener {
                Listener::Tcp(listener) => PeerListener::Tcp(listener),
                Listener::Unix(file, listener) => {
                    files.extend(file);
                    PeerListener::Unix(listener)
                }
            };
            match encryption {
                Encryption::Off => listener,
                _ => PeerListener::Encrypted {
                    listener: Box::new(listener),
                    may_be_plain: encryption == Encryption::Either,
                },
            }
        });
        let listeners = listeners.collect();
        (listeners, SocketFiles { _files: files })
    }
}

/// Binds every address. A socket file without a listener was left by a killed member and is
/// replaced. With `share_ports`, other processes may listen on the same ports.
///
/// As in Go, `0.0.0.0` and `[::]` each accept both IPv4 and IPv6, unless `addresses` has the same
/// port in the other family.
///
/// # Errors
/// The first address that could not be bound, and the reason.
pub fn bind(addresses: &[Listen], share_ports: bool) -> Result<Bound, (ListenAddress, io::Error)> {
    let mut bound = Bound {
        listeners: Vec::new(),
        addresses: Vec::new(),
    };
    for Listen {
        address,
        encryption,
    } in addresses
    {
        let (listener, local) =
            listen(address, addresses, share_ports).map_err(|error| (address.clone(), error))?;
        bound.listeners.push((listener, *encryption));
        bound.addresses.push(local);
    }
    Ok(bound)
}

/// A bound listener.
pub(super) enum Listener {
    Tcp(StdTcpListener),
    /// Only the first handle to a socket owns its file.
    Unix(Option<SocketFile>, StdUnixListener),
}

/// A listener that is registered with the current runtime.
pub(super) enum RegisteredListener {
    Tcp(TcpListener),
    /// Dropped before the listener, so that no client finds a file without a listener.
    Unix {
        _file: Option<SocketFile>,
        listener: UnixListener,
    },
}

impl Listener {
    /// Another handle to the same socket.
    pub(super) fn try_clone(&self) -> io::Result<Self> {
        Ok(match self {
            Self::Tcp(listener) => Self::Tcp(listener.try_clone()?),
            Self::Unix(_, listener) => Self::Unix(None, listener.try_clone()?),
        })
    }

    /// Registers the listener with the current runtime.
    pub(super) fn register(self) -> io::Result<RegisteredListener> {
        Ok(match self {
            Self::Tcp(listener) => RegisteredListener::Tcp(TcpListener::from_std(listener)?),
            Self::Unix(file, listener) => RegisteredListener::Unix {
                _file: file,
                listener: UnixListener::from_std(listener)?,
            },
        })
    }
}

impl RegisteredListener {
    /// Accepts the next connection.
    pub(super) async fn accept(&self) -> io::Result<Socket> {
        match self {
            Self::Tcp(listener) => prepared(listener.accept().await?.0).map(Socket::Tcp),
            Self::Unix { listener, .. } => listener.accept().await?.0.into_std().map(Socket::Unix),
        }
    }
}

/// The file of a Unix socket. Dropping this removes it.
pub(super) struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_file(&self.0)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, path = %self.0.display(), "could not remove a socket file");
        }
    }
}

fn prepared(socket: TcpStream) -> io::Result<StdTcpStream> {
    socket.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(TCP_KEEPALIVE);
    SockRef::from(&socket).set_tcp_keepalive(&keepalive)?;
    socket.into_std()
}

fn listen(
    address: &ListenAddress,
    all: &[Listen],
    share_ports: bool,
) -> io::Result<(Listener, ListenAddress)> {
    match address {
        ListenAddress::Tcp(address) => {
            let listener = if address.ip().is_unspecified() && !has_twin(*address, all) {
                listen_everywhere(address.port(), |address| {
                    listen_tcp(address, false, share_ports)
                })?
            } else {
                listen_tcp(*address, address.ip().is_unspecified(), share_ports)?
            };
            let mut local = *address;
            local.set_port(listener.local_addr()?.port());
            Ok((Listener::Tcp(listener), ListenAddress::Tcp(local)))
        }
        ListenAddress::Unix(path) => {
            remove_stale(path)?;
            let listener = listen_unix(path)?;
            let file = SocketFile(path.clone());
            Ok((Listener::Unix(Some(file), listener), address.clone()))
        }
    }
}

/// Whether another address has the same port in the other family. Port 0 is a new port each time.
fn has_twin(address: SocketAddr, all: &[Listen]) -> bool {
    address.port() != 0
        && all.iter().any(|other| {
            matches!(other.address, ListenAddress::Tcp(other)
            if other.port() == address.port() && other.is_ipv4() != address.is_ipv4())
        })
}

/// Listens on all addresses of both families, or on those of IPv4 if the system offers no IPv6.
fn listen_everywhere<T>(port: u16, listen: impl Fn(SocketAddr) -> io::Result<T>) -> io::Result<T> {
    match listen((Ipv6Addr::UNSPECIFIED, port).into()) {
        // If the port is taken, clients that prefer IPv6 would reach another program.
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            listen((Ipv4Addr::UNSPECIFIED, port).into())
        }
        result => result,
    }
}

fn listen_tcp(address: SocketAddr, only_v6: bool, share_port: bool) -> io::Result<StdTcpListener> {
    let domain = Domain::for_address(address);
    let socket = RawSocket::new(domain, Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        // The system's default depends on `net.ipv6.bindv6only`.
        socket.set_only_v6(only_v6)?;
    }
    // This lets a restarted member bind its port while old connections are in TIME_WAIT.
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(share_port)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

fn listen_unix(path: &Path) -> io::Result<StdUnixListener> {
    let socket = RawSocket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    socket.bind(&SockAddr::unix(path)?)?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Removes a socket file that has no listener. etcd removes any file with this name, even the
/// socket of a running member.
fn remove_stale(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(found) if !found.file_type().is_socket() => Err(io::Error::new(
            io::ErrorKind::AlreadyExists,
            "a file with this name exists and is not a socket",
        )),
        Ok(_) if is_listened_on(path)? => Err(io::ErrorKind::AddrInUse.into()),
        Ok(_) => fs::remove_file(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

fn is_listened_on(path: &Path) -> io::Result<bool> {
    let socket = RawSocket::new(Domain::UNIX, Type::STREAM, None)?;
    // A blocking connect would hang if the listener's queue is full.
    socket.set_nonblocking(true)?;
    match socket.connect(&SockAddr::unix(path)?) {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => Ok(false),
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(true),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_a_directory() -> (tempfile::TempDir, Listen) {
        let dir = tempfile::tempdir().expect("a directory");
        let address = ListenAddress::Unix(dir.path().join("localhost:2379"));
        (dir, address.into())
    }

    fn exists(listen: &Listen) -> bool {
        Path::new(&listen.address.to_string()).exists()
    }

    #[test]
    fn dropping_a_listener_removes_its_socket_file() {
        let (_dir, address) = in_a_directory();
        let bound = bind(std::slice::from_ref(&address), false).expect("bound");
        assert!(exists(&address));
        drop(bound);
        assert!(!exists(&address));
    }

    #[test]
    fn a_port_can_be_shared_only_if_both_listeners_allow_it() {
        let anywhere = Listen::from(ListenAddress::Tcp(([127, 0, 0, 1], 0).into()));
        let shared = bind(std::slice::from_ref(&anywhere), true).expect("bound");
        let same = Listen::from(shared.addresses()[0].clone());
        let refused = bind(std::slice::from_ref(&same), false).err();
        assert_eq!(refused.expect("refused").1.kind(), io::ErrorKind::AddrInUse);
        bind(&[same], true).expect("bound beside the first listener");
    }

    #[test]
    fn all_addresses_are_those_of_ipv4_on_a_system_without_ipv6() {
        for (refusal, expected) in [
            (io::ErrorKind::Unsupported, Some("0.0.0.0:7".to_owned())),
            (io::ErrorKind::AddrInUse, None),
        ] {
            let bound = listen_everywhere(7, |address| match address {
                SocketAddr::V4(_) => Ok(address.to_string()),
                SocketAddr::V6(_) => Err(refusal.into()),
            });
            assert_eq!(bound.ok(), expected);
        }
    }

    #[test]
    fn a_socket_file_without_a_listener_is_replaced() {
        let (_dir, address) = in_a_directory();
        drop(StdUnixListener::bind(address.address.to_string()).expect("bound"));
        assert!(exists(&address), "the standard listener leaves its file");
        bind(&[address], false).expect("bound again");
    }

    #[test]
    fn a_socket_in_use_and_other_files_are_not_replaced() {
        let (dir, address) = in_a_directory();
        let _in_use = bind(std::slice::from_ref(&address), false).expect("bound");
        let refused = bind(std::slice::from_ref(&address), false)
            .err()
            .expect("refused");
        assert_eq!(refused.1.kind(), io::ErrorKind::AddrInUse);
        assert!(exists(&address));
        let file = dir.path().join("notes");
        fs::write(&file, "mine").expect("written");
        let refused = bind(&[ListenAddress::Unix(file.clone()).into()], false).err();
        assert_eq!(
            refused.expect("refused").1.kind(),
            io::ErrorKind::AlreadyExists
        );
        assert!(file.exists());
    }
}
