//! An HTTP/2 client that writes its own frames, for headers that the `h2` crate cannot send.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;

/// The time limit of a response.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The preface, and empty settings.
const HELLO: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
/// A gRPC message that asks for the key `a`.
const RANGE: &[u8] = b"\0\0\0\0\x03\x0a\x01a";
const FRAME_BYTES: usize = 16 << 10;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const GOAWAY: u8 = 7;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// One connection.
pub struct FrameClient<S> {
    socket: S,
    unsent: Vec<u8>,
    stream: u32,
}

/// Encodes a header in HPACK, without Huffman code. An `indexed` one enters the table.
pub fn header_field(name: &str, value: &[u8], indexed: bool) -> Vec<u8> {
    let mut field = vec![if indexed { 0x40 } else { 0 }];
    for string in [name.as_bytes(), value] {
        field.push(string.len().min(127) as u8);
        if let Some(more) = string.len().checked_sub(127) {
            prost::encoding::encode_varint(more as u64, &mut field);
        }
        field.extend(string);
    }
    field
}

impl<S: AsyncRead + AsyncWrite + Unpin> FrameClient<S> {
    /// Speaks HTTP/2 over `socket`.
    pub fn new(socket: S) -> Self {
        Self {
            socket,
            unsent: HELLO.to_vec(),
            stream: 1,
        }
    }

    /// Calls Range with the encoded fields `authority` and `more`. Returns whether it was completed
    /// with a message.
    ///
    /// # Panics
    /// If the server neither responds nor refuses in time.
    pub async fn range(&mut self, authority: &[u8], more: &[u8]) -> bool {
        let block = [
            b"\x83\x86",
            &header_field(":path", b"/etcdserverpb.KV/Range", false)[..],
            authority,
            &header_field("content-type", b"application/grpc", false),
            more,
        ]
        .concat();
        let frames = block.len().div_ceil(FRAME_BYTES);
        for (index, chunk) in block.chunks(FRAME_BYTES).enumerate() {
            let kind = if index == 0 { HEADERS } else { CONTINUATION };
            let flags = if index + 1 == frames { END_HEADERS } else { 0 };
            self.queue(kind, flags, chunk);
        }
        self.queue(DATA, END_STREAM, RANGE);
        let responded = timeout(TIMEOUT, self.exchange()).await;
        self.stream += 2;
        responded.expect("a response in time").unwrap_or(false)
    }

    /// Shows that the server accepts `authority` and keeps it in HPACK's table with its own size.
    ///
    /// # Panics
    /// If a call is refused.
    pub async fn assert_serves(mut self, authority: &str) {
        const TABLE_BYTES: usize = 4096;
        const ENTRY_BYTES: usize = 32;
        let literal = header_field(":authority", authority.as_bytes(), true);
        let room = TABLE_BYTES - 2 * ENTRY_BYTES - ":authority".len() - authority.len() - "x".len();
        let fills_the_table = header_field("x", &vec![b'x'; room], true);
        let second_entry = [0x80 | 63];
        assert!(self.range(&literal, &fills_the_table).await, "{authority}");
        assert!(
            self.range(&second_entry, &[]).await,
            "{authority} from the table"
        );
        assert!(self.range(&literal, &[]).await, "{authority} again");
    }

    fn queue(&mut self, kind: u8, flags: u8, payload: &[u8]) {
        self.unsent
            .extend(&(payload.len() as u32).to_be_bytes()[1..]);
        self.unsent.extend([kind, flags]);
        self.unsent.extend(self.stream.to_be_bytes());
        self.unsent.extend(payload);
    }

    async fn exchange(&mut self) -> io::Result<bool> {
        self.socket
            .write_all(&std::mem::take(&mut self.unsent))
            .await?;
        self.socket.flush().await?;
        loop {
            let mut head = [0; 9];
            self.socket.read_exact(&mut head).await?;
            let [high, middle, low, kind, flags, stream @ ..] = head;
            let length = u32::from_be_bytes([0, high, middle, low]);
            self.socket
                .read_exact(&mut vec![0; length as usize])
                .await?;
            match (kind, u32::from_be_bytes(stream) == self.stream) {
                (DATA, true) => return Ok(true),
                (HEADERS, true) if flags & END_STREAM != 0 => return Ok(false),
                (RST_STREAM, true) | (GOAWAY, _) => return Ok(false),
                _ => {}
            }
        }
    }
}
