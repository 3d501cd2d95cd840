//! A DNS server in this process. It has its own loopback address, because resolvers only use
//! port 53.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering::Relaxed};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use hickory_resolver::proto::op::{Message, ResponseCode};
use hickory_resolver::proto::rr::rdata::{A, SRV};
use hickory_resolver::proto::rr::{Name, RData, Record};
use keystead_tests::resolving_by;
use tempfile::NamedTempFile;

const PORT: u16 = 53;
/// How often the server checks whether it must stop.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The size of the receive buffer. A query without EDNS is smaller.
const PACKET_BYTES: usize = 4096;

/// The records that the server answers with. Names are written without the final dot.
#[derive(Clone, Default)]
pub struct Zone {
    answers: BTreeMap<String, Vec<RData>>,
    refused: BTreeMap<String, ResponseCode>,
}

impl Zone {
    /// Adds an address record.
    pub fn host(mut self, name: &str, address: Ipv4Addr) -> Zone {
        self.add(name, RData::A(A(address)));
        self
    }

    /// Adds SRV records for a service. The first target has the highest priority.
    pub fn srv<'a>(
        mut self,
        service: &str,
        targets: impl IntoIterator<Item = (&'a str, u16)>,
    ) -> Zone {
        for (priority, (host, port)) in (0..).zip(targets) {
            let record = SRV::new(priority, 0, port, absolute(host));
            self.add(service, RData::SRV(record));
        }
        self
    }

    /// Answers all queries for this name with an error code.
    pub fn refuse(mut self, name: &str, code: ResponseCode) -> Zone {
        self.refused.insert(name.to_owned(), code);
        self
    }

    fn add(&mut self, name: &str, data: RData) {
        self.answers.entry(name.to_owned()).or_default().push(data);
    }

    /// The answer to a query. `None` if the packet is not a valid query.
    fn answer(&self, packet: &[u8]) -> Option<Vec<u8>> {
        let request = Message::from_vec(packet).ok()?;
        let question = request.queries.first()?.clone();
        let name = question.name.to_utf8().to_lowercase();
        let name = name.trim_end_matches('.');
        let mut answer = Message::response(request.metadata.id, request.metadata.op_code);
        answer.metadata.recursion_available = true;
        answer.metadata.response_code = match (self.refused.get(name), self.answers.get(name)) {
            (Some(code), _) => *code,
            (None, Some(_)) => ResponseCode::NoError,
            (None, None) => ResponseCode::NXDomain,
        };
        for data in self.answers.get(name).into_iter().flatten() {
            if data.record_type() == question.query_type {
                let record = Record::from_rdata(question.name.clone(), 1, data.clone());
                answer.add_answer(record);
            }
        }
        answer.add_query(question);
        answer.to_vec().ok()
    }
}

fn absolute(name: &str) -> Name {
    Name::from_utf8(format!("{name}.")).expect("the name is valid")
}

/// A running server. It stops when it is dropped.
pub struct Dns {
    address: SocketAddr,
    resolv_conf: NamedTempFile,
    stop: Arc<AtomicBool>,
    serving: Option<JoinHandle<()>>,
}

impl Dns {
    /// Starts a server. `search` is the search domain of its resolv.conf. Returns `None` and
    /// reports a skip if this process may not listen on port 53 or mount files.
    pub fn start(zone: Zone, search: &str) -> Option<Dns> {
        let address = SocketAddr::from((unused_loopback_address(), PORT));
        let socket = match UdpSocket::bind(address) {
            Ok(socket) => socket,
            Err(error) => {
                keystead_tests::skip(&format!("cannot listen on {address}: {error}"));
                return None;
            }
        };
        socket
            .set_read_timeout(Some(POLL_INTERVAL))
            .expect("it is not zero");
        let resolv_conf = NamedTempFile::new().expect("a temporary file");
        let content = format!("nameserver {}\nsearch {search}\n", address.ip());
        fs::write(&resolv_conf, content).expect("it can be written");
        if !can_replace_resolv_conf(resolv_conf.path()) {
            keystead_tests::skip("cannot mount a file over /etc/resolv.conf");
            return None;
        }
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let serving = thread::spawn(move || {
            let mut packet = [0; PACKET_BYTES];
            while !stopped.load(Relaxed) {
                let Ok((length, from)) = socket.recv_from(&mut packet) else {
                    continue;
                };
                if let Some(answer) = zone.answer(&packet[..length]) {
                    // The client may have closed its socket.
                    socket.send_to(&answer, from).ok();
                }
            }
        });
        Some(Dns {
            address,
            resolv_conf,
            stop,
            serving: Some(serving),
        })
    }

    /// The address of the server, as it appears in error messages.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// A file that makes programs use this server if it is mounted over `/etc/resolv.conf`.
    pub fn resolv_conf(&self) -> &Path {
        self.resolv_conf.path()
    }
}

impl Drop for Dns {
    fn drop(&mut self) {
        self.stop.store(true, Relaxed);
        let serving = self.serving.take().expect("only drop takes the thread");
        serving.join().expect("the server thread does not panic");
    }
}

/// An address that no other test uses: it contains the process id and a counter.
fn unused_loopback_address() -> Ipv4Addr {
    static USED: AtomicU8 = AtomicU8::new(0);
    let [.., high, low] = std::process::id().to_be_bytes();
    let last = 1 + USED.fetch_add(1, Relaxed);
    Ipv4Addr::new(127, 100 + high % 100, low, last)
}

fn can_replace_resolv_conf(resolv_conf: &Path) -> bool {
    let words = resolving_by(resolv_conf);
    let mut command = Command::new(&words[0]);
    let output = command.args(&words[1..]).arg("true").output();
    output.is_ok_and(|it| it.status.success())
}
