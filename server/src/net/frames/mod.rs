//! HTTP/2 features that `h2` lacks. They work on the frames of a connection, between the socket
//! and `h2`.

mod authority;
mod counter;
mod greeting;
mod head;
mod ping_limit;
mod stream_windows;
mod write_buffer;

pub(super) use greeting::has_setting;
pub(super) use ping_limit::{PingLimit, TOO_MANY_PINGS};
pub(super) use stream_windows::StreamWindows;
pub(super) use write_buffer::{BufferedSocket, WriteBuffer, write_buffered};
