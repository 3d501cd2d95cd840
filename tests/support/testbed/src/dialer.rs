//! Finds the process at the other end of a loopback connection. A relay uses it to identify the
//! member that connected. It needs no special rights.

use std::fs;
use std::net::{SocketAddr, SocketAddrV4};

use rustix::net::{AddressFamily, SocketFlags, SocketType, netlink, socket_with};

/// The process among `pids` that opened the connection from `near` to `far`. `None` if it is
/// another process or has closed the connection.
pub fn connecting_process(near: SocketAddr, far: SocketAddr, pids: &[u32]) -> Option<u32> {
    let (SocketAddr::V4(near), SocketAddr::V4(far)) = (near, far) else {
        return None;
    };
    let socket = format!("socket:[{}]", inode(near, far)?);
    let holds = |pid: &&u32| {
        let files = fs::read_dir(format!("/proc/{pid}/fd"));
        let mut targets = files
            .into_iter()
            .flatten()
            .filter_map(|file| fs::read_link(file.ok()?.path()).ok());
        targets.any(|target| target.as_os_str() == socket.as_str())
    };
    pids.iter().find(holds).copied()
}

/// The inode of the socket from `near` to `far`; see sock_diag(7). Reading /proc/net/tcp instead
/// would format every socket of the machine.
fn inode(near: SocketAddrV4, far: SocketAddrV4) -> Option<u32> {
    const SOCK_DIAG_BY_FAMILY: [u8; 2] = 20u16.to_ne_bytes();
    const NLM_F_REQUEST: [u8; 2] = 1u16.to_ne_bytes();
    const AF_INET: u8 = 2;
    const IPPROTO_TCP: u8 = 6;
    #[rustfmt::skip]
    let request = [
        // nlmsghdr: length, type, flags, sequence number and sender.
        &72u32.to_ne_bytes()[..], &SOCK_DIAG_BY_FAMILY, &NLM_F_REQUEST, &[0; 8],
        // inet_diag_req_v2: a socket in any state.
        &[AF_INET, IPPROTO_TCP, 0, 0], &[0xff; 4],
        // inet_diag_sockid: ports, addresses, any interface and any cookie.
        &near.port().to_be_bytes(), &far.port().to_be_bytes(),
        &near.ip().octets(), &[0; 12], &far.ip().octets(), &[0; 12], &[0; 4], &[0xff; 8],
    ];
    let kernel = socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC,
        Some(netlink::SOCK_DIAG),
    );
    let kernel = kernel.expect("the kernel has sock_diag");
    rustix::io::write(&kernel, &request.concat()).ok()?;
    // The response is an nlmsghdr and an inet_diag_msg, whose last field is the inode. If the
    // socket does not exist, the header's type is NLMSG_ERROR.
    let mut response = [0; 88];
    rustix::io::read(&kernel, &mut response).ok()?;
    let inode = u32::from_ne_bytes(*response.last_chunk()?);
    (response[4..6] == SOCK_DIAG_BY_FAMILY).then_some(inode)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};
    use std::process;

    use super::*;

    #[test]
    fn the_process_that_opened_a_connection_is_found() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let far = listener.local_addr().expect("it is bound");
        let connected = TcpStream::connect(far).expect("it listens");
        let near = connected.local_addr().expect("it is connected");
        let own = process::id();
        assert_eq!(connecting_process(near, far, &[1, own]), Some(own));
        assert_eq!(connecting_process(near, far, &[]), None);
        drop(connected);
        assert_eq!(connecting_process(near, far, &[own]), None);
    }
}
