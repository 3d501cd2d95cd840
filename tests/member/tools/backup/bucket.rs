//! A bucket in memory whose link and rules a test can change. It speaks the XML API that S3 and
//! Google Cloud Storage share, and runs on threads of its own because tests block on their
//! commands.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::Destination;
use crate::verdicts::steps::{Fault, Steps};

/// A slow link carries this much between two pauses.
pub(super) const CHUNK_BYTES: usize = 64 << 10;

#[derive(Clone)]
pub(crate) struct Bucket {
    pub address: SocketAddr,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub(crate) struct State {
    pub objects: BTreeMap<String, Vec<u8>>,
    /// The pause after each chunk of a body.
    pub pause: Duration,
    /// The next request with this method for a part of a snapshot is carried out, and gets no
    /// response.
    pub stalls: Option<&'static str>,
    /// No object is replaced or deleted, and each write must have the condition that the object is
    /// new.
    pub is_locked: bool,
    /// Writes fail until an object of a snapshot is deleted.
    pub is_full: bool,
    /// How many more requests are throttled, of those whose target contains this text.
    pub throttles: (usize, &'static str),
    /// What the authorization of each request must contain.
    pub credential: &'static str,
    /// The requests are these steps.
    pub steps: Option<(Steps, StepName)>,
}

/// Names the step of a request, given its method and its target.
type StepName = fn(&str) -> String;

struct Request {
    method: String,
    target: String,
    authorization: String,
    is_conditional: bool,
    body: Vec<u8>,
}

impl Bucket {
    pub(crate) fn start(tls: Option<ServerConfig>) -> Bucket {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        let (state, tls) = (Arc::default(), tls.map(Arc::new));
        let bucket = Bucket { address, state };
        let served = bucket.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (bucket, tls) = (served.clone(), tls.clone());
                thread::spawn(move || match tls.map(ServerConnection::new) {
                    Some(tls) => bucket.serve(StreamOwned::new(tls.expect("TLS"), stream)),
                    None => bucket.serve(stream),
                });
            }
        });
        bucket
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread has panicked")
    }

    pub(super) fn destination(&self) -> Destination {
        Destination::in_s3("bucket", &format!("http://{}", self.address), "secret")
    }

    fn serve(&self, stream: impl Read + Write) -> io::Result<()> {
        let mut stream = BufReader::new(stream);
        loop {
            let request = self.read(&mut stream)?;
            let steps = self.state().steps.clone();
            let line = format!("{} {}", request.method, request.target);
            let fault = steps.as_ref().and_then(|(it, name)| it.take(&name(&line)));
            let (status, body) = match fault {
                None => self.state().respond(&request),
                Some(Fault::Error) => (400, "<Error><Code>Failed</Code></Error>".into()),
                Some(Fault::Nothing) if request.target.contains("list-type") => {
                    (200, "<ListBucketResult></ListBucketResult>".into())
                }
                Some(Fault::Nothing) => (404, "<Error><Code>NoSuchKey</Code></Error>".into()),
                // A client waits minutes for a bucket, so only one request gets no response.
                Some(Fault::Hang) => {
                    steps.iter().for_each(|(it, _)| it.heal());
                    return Ok(());
                }
            };
            if request.target.ends_with(".1") && request.target.contains("/snapshots/") {
                let mut state = self.state();
                if state.stalls.take_if(|it| *it == request.method).is_some() {
                    continue;
                }
            }
            let (out, length) = (stream.get_mut(), body.len());
            let head = format!(
                "HTTP/1.1 {status} -\r\nContent-Length: {length}\r\nETag: \"1\"\r\n\
                 Last-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n\r\n"
            );
            out.write_all(head.as_bytes())?;
            for chunk in body
                .chunks(CHUNK_BYTES)
                .filter(|_| request.method != "HEAD")
            {
                out.write_all(chunk)?;
                self.pause_after(chunk);
            }
            out.flush()?;
        }
    }

    fn read(&self, stream: &mut impl BufRead) -> io::Result<Request> {
        let lines = stream.by_ref().lines();
        let head = lines.take_while(|line| !line.as_ref().is_ok_and(String::is_empty));
        let head = head.collect::<io::Result<Vec<_>>>()?;
        let first = head.first().ok_or(io::ErrorKind::UnexpectedEof)?;
        let words = Vec::from_iter(first.split(' '));
        let header = |name: &str| head.iter().find_map(|it| it.strip_prefix(name));
        let length = header("content-length: ").map_or(0, |it| it.parse().expect("a length"));
        let mut body = vec![0; length];
        for chunk in body.chunks_mut(CHUNK_BYTES) {
            stream.read_exact(chunk)?;
            self.pause_after(chunk);
        }
        Ok(Request {
            method: words[0].to_owned(),
            target: percent_encoding::percent_decode_str(words[1])
                .decode_utf8_lossy()
                .into(),
            authorization: header("authorization: ").unwrap_or_default().to_owned(),
            is_conditional: header("if-none-match").is_some(),
            body,
        })
    }

    fn pause_after(&self, chunk: &[u8]) {
        let pause = self.state().pause;
        thread::sleep(pause * u32::from(chunk.len() == CHUNK_BYTES));
    }
}

impl State {
    fn respond(&mut self, request: &Request) -> (u16, Vec<u8>) {
        let target = request.target.trim_start_matches("/bucket");
        let (key, query) = target.split_once('?').unwrap_or((target, ""));
        let key = key.trim_start_matches('/');
        let error = |status, code| (status, format!("<Error><Code>{code}</Code></Error>").into());
        match request.method.as_str() {
            _ if !request.authorization.contains(self.credential) => error(400, "ExpiredToken"),
            _ if self.throttles.0 > 0 && target.contains(self.throttles.1) => {
                self.throttles.0 -= 1;
                error(503, "SlowDown")
            }
            "PUT" if self.is_locked && !request.is_conditional => error(403, "AccessDenied"),
            "PUT" if self.is_locked && self.objects.contains_key(key) => {
                error(412, "PreconditionFailed")
            }
            "PUT" if self.is_full => error(400, "QuotaExceeded"),
            "PUT" => {
                self.objects.insert(key.to_owned(), request.body.clone());
                (200, Vec::new())
            }
            "POST" | "DELETE" if self.is_locked => error(403, "AccessDenied"),
            "DELETE" => (200, self.delete(key).into()),
            "POST" => {
                let body = String::from_utf8_lossy(&request.body);
                let keys = body.split("<Key>").filter_map(|it| it.split_once("</Key>"));
                let deleted = String::from_iter(keys.map(|(key, _)| self.delete(key)));
                (
                    200,
                    format!("<DeleteResult>{deleted}</DeleteResult>").into(),
                )
            }
            _ if query.contains("list-type") => (200, self.list(query).into()),
            _ => match self.objects.get(key) {
                Some(bytes) => (200, bytes.clone()),
                None => error(404, "NoSuchKey"),
            },
        }
    }

    fn delete(&mut self, key: &str) -> String {
        self.is_full &= !(self.objects.remove(key).is_some() && key.contains("/snapshots/"));
        format!("<Deleted><Key>{key}</Key></Deleted>")
    }

    fn list(&self, query: &str) -> String {
        let parameter = |name: &str| query.split('&').find_map(|it| it.strip_prefix(name));
        let prefix = parameter("prefix=").unwrap_or_default();
        let after = parameter("start-after=").unwrap_or_default();
        let objects = self.objects.iter().filter(|(key, _)| key.as_str() > after);
        let rows = objects.filter_map(|(key, bytes)| {
            Some(match key.strip_prefix(prefix)?.split_once('/') {
                Some((directory, _)) if parameter("delimiter=").is_some() => {
                    format!("<CommonPrefixes><Prefix>{prefix}{directory}/</Prefix></CommonPrefixes>")
                }
                _ => format!(
                    "<Contents><Key>{key}</Key><Size>{}</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>",
                    bytes.len()
                ),
            })
        });
        let rows = String::from_iter(BTreeSet::from_iter(rows));
        format!("<ListBucketResult>{rows}</ListBucketResult>")
    }
}
