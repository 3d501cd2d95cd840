//! gRPC's messages, and the HTTP/2 frames that the server reads before `h2` does. An input is the
//! size of a read, and bytes that are parsed in both ways. No result may depend on that size.

#![no_main]

use std::io::Read as _;

use flate2::Compression;
use flate2::bufread::GzEncoder;
use keystead_fuzz::write_seeds;
use keystead_proto::etcdserverpb::PutRequest;
use keystead_server::error;
use keystead_server::net::grpc::framed;

libfuzzer_sys::fuzz_target!(init: write_seeds(seeds), |input: &[u8]| check(input));

fn check(input: &[u8]) {
    let [step @ 1..=u8::MAX, bytes @ ..] = input else {
        return;
    };
    let read = |step| (net::messages(bytes, step), net::frames::read(bytes, step));
    assert_eq!(read(usize::from(*step)), read(usize::MAX));
}

// Private source of the product, of which this target uses only a part.
#[allow(dead_code)]
#[path = "../../../../../server/src/rpc.rs"]
mod rpc;

// Private source of the product, of which this target uses only a part.
#[allow(dead_code)]
#[path = "../../../../../server/src/net"]
mod net {
    mod deframer;
    mod gzip;

    use bytes::Bytes;

    const LIMIT_BYTES: usize = 1000;

    /// The messages of a body, and whether it may end after them, or else why it was refused.
    pub fn messages(body: &[u8], step: usize) -> (Vec<Bytes>, Result<bool, String>) {
        let mut deframer = deframer::Deframer::new(LIMIT_BYTES, true);
        let mut messages = Vec::new();
        for chunk in body.chunks(step) {
            deframer.push(Bytes::copy_from_slice(chunk));
            while let Some(next) = deframer.next().transpose() {
                let message = match next {
                    Ok(message) => message,
                    Err(status) => return (messages, Err(status.message.into())),
                };
                assert!(message.len() <= LIMIT_BYTES);
                messages.push(message);
            }
            if let Some(whole_bytes) = deframer.incomplete_bytes() {
                deframer.allocate(whole_bytes);
            }
        }
        (messages, Ok(deframer.may_end()))
    }

    pub mod frames {
        mod authority;
        mod counter;
        mod greeting;
        mod head;

        use std::task::{Context, Waker};

        use tokio::io::ReadBuf;

        /// What `h2` gets of a connection with these frames, its pings and its last refusal.
        pub fn read(frames: &[u8], step: usize) -> (Vec<u8>, u64, Option<h2::Reason>) {
            let sent = [&[0; head::PREFACE_BYTES], frames].concat();
            greeting::follows_connections(&sent);

            let mut filter = authority::AuthorityFilter::new();
            let mut pings = counter::FrameCounter::pings();
            let (mut unread, mut passed) = (&sent[..], Vec::new());
            let mut buffer = vec![0; step.min(sent.len())];
            loop {
                let cx = &mut Context::from_waker(Waker::noop());
                let read = &mut ReadBuf::new(&mut buffer);
                assert!(filter.poll_read(cx, &mut unread, read).is_ready());
                if read.filled().is_empty() {
                    assert!(passed.len() <= sent.len());
                    return (passed, pings.take(), pings.take_refusal());
                }
                pings.read(read.filled());
                passed.extend_from_slice(read.filled());
            }
        }
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let message = framed(&PutRequest {
        key: "key".into(),
        ..PutRequest::default()
    });
    let mut gzip = Vec::new();
    GzEncoder::new(&message[rpc::PREFIX_BYTES..], Compression::fast())
        .read_to_end(&mut gzip)
        .unwrap();
    let body = [&message[..], &[1, 0, 0, 0, gzip.len() as u8], &gzip].concat();

    let frame = |kind, flags, payload: &[u8]| {
        [
            &[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, 1],
            payload,
        ]
        .concat()
    };
    let mut coded = Vec::new();
    httlib_huffman::encode(b"/run/keystead.sock", &mut coded).unwrap();
    let settings = frame(4, 0, &[0, 3, 0, 0, 0, 0]);
    let coded = frame(
        1,
        4,
        &[&[0x83, 0x41, 0x80 | coded.len() as u8], &*coded].concat(),
    );
    let literal = frame(1, 4, b"\x40\x0a:authority\x07a:1,b:2");
    let [data, ping, reset] = [
        frame(0, 1, &message),
        frame(6, 0, &[0; 8]),
        frame(3, 0, &[0, 0, 0, 7]),
    ];
    let connection = [settings, coded, data, literal, ping, reset].concat();
    [body, connection]
        .map(|bytes| [vec![7], bytes].concat())
        .into()
}
