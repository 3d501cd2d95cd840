//! The descriptor that wakes an event loop on Windows, where `select` and its like wait only for
//! sockets.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};

use rustix::fd::{AsFd, BorrowedFd};

/// Both ends of a TCP connection within this process.
#[derive(Debug)]
pub(crate) struct WakeFd {
    reader: TcpStream,
    writer: TcpStream,
}

impl WakeFd {
    pub(crate) fn new() -> io::Result<WakeFd> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let writer = TcpStream::connect(listener.local_addr()?)?;
        // Other programs may have connected first. The listener's backlog limits their number.
        let reader = loop {
            let (accepted, from) = listener.accept()?;
            if from == writer.local_addr()? {
                break accepted;
            }
        };
        writer.set_nodelay(true)?;
        writer.set_nonblocking(true)?;
        reader.set_nonblocking(true)?;
        Ok(WakeFd { reader, writer })
    }

    pub(crate) fn write(&self) {
        // The write fails when the socket is full; the descriptor is readable then anyway.
        let _ = (&self.writer).write(&[1]);
    }

    /// Returns false when there was nothing to read.
    pub(crate) fn read(&self) -> bool {
        (&self.reader).read(&mut [0; 8]).is_ok()
    }

    pub(crate) fn readable_end(&self) -> BorrowedFd<'_> {
        AsFd::as_fd(&self.reader)
    }
}
