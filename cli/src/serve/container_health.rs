//! The health check of the container image. A container engine runs it with the member's
//! environment, but without the member's flags and without credentials. So the member also serves
//! `/readyz` on the Unix socket that `KEYSTEAD_HEALTH_SOCKET` specifies, whatever TLS and
//! authentication it requires elsewhere.

use std::io::{self, Read, Write};
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;
use std::{env, fs};

use keystead_server::Config;
use keystead_server::config::ListenAddress;
use tracing::warn;

use crate::command_error::{CommandError, Exit};
use crate::output::print;

/// The argument that runs the check. Only the image uses it, so the help does not list it.
pub const COMMAND: &str = "container-health";
const SOCKET_VARIABLE: &str = "KEYSTEAD_HEALTH_SOCKET";
/// Below Docker's default timeout of 30 s, so that the engine records the cause of a failure.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Adds the socket to the member's metrics listeners. The image sets the variable for every
/// container, so a socket that cannot be used must not keep the member from starting.
pub(super) fn listen(config: &mut Config) {
    let Some(path) = env::var_os(SOCKET_VARIABLE).filter(|path| !path.is_empty()) else {
        return;
    };
    match check_available(path.as_ref()) {
        Ok(()) => {
            let address = ListenAddress::Unix(path.into());
            config.listen_metrics.push(address.into());
        }
        Err(error) => {
            warn!(%error, ?path, "cannot listen on {SOCKET_VARIABLE}; the container's health check will fail");
        }
    }
}

fn check_available(path: &Path) -> io::Result<()> {
    // A member that was killed leaves its socket behind.
    let is_socket = fs::metadata(path).is_ok_and(|it| it.file_type().is_socket());
    if is_socket && UnixStream::connect(path).is_err() {
        fs::remove_file(path)?;
    }
    UnixListener::bind(path)?;
    fs::remove_file(path)
}

/// Exits with 0 if the member is ready. Otherwise prints the reason and exits with 1.
pub fn check() -> ExitCode {
    let failure = |message: String| CommandError::new(Exit::Error, message).report(&[]);
    let Some(path) = env::var_os(SOCKET_VARIABLE) else {
        return failure(format!("{SOCKET_VARIABLE} is not set"));
    };
    let path = Path::new(&path);
    let response = match get_readyz(path) {
        Ok(response) => response,
        Err(error) => return failure(format!("no member responds on {}: {error}", path.display())),
    };
    let body = response.split_once("\r\n\r\n").unwrap_or_default().1;
    if response.starts_with("HTTP/1.1 200 ") {
        print(body.as_bytes())
    } else {
        failure(format!("the member is not ready: {}", body.trim()))
    }
}

fn get_readyz(path: &Path) -> io::Result<String> {
    let mut stream = UnixStream::connect(path)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(b"GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}
