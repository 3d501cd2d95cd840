//! `register --file`: keeps all endpoints in a YAML file registered, and reloads the file when it
//! changes.
//!
//! `source` reads the file, `format` parses it, and `reconciler` holds the registrations.

mod format;
mod reconciler;
mod source;

use std::path::PathBuf;
use std::pin::Pin;
use std::time::Duration;

use keystead_client::Client;
use keystead_supervisor::StopSignals;
use rustix::process::Signal;
use tokio::time::sleep;

use crate::error::Error;
pub use format::HOST_VARIABLE;
use reconciler::Reconciler;
use source::ServicesFile;

/// Only reads the file. Returns the number of its endpoints.
///
/// # Errors
/// The first error in the file.
pub async fn validate(path: PathBuf, host: Option<String>) -> Result<usize, Error> {
    Ok(ServicesFile::new(path, host)
        .load()
        .await
        .map_err(Error::File)?
        .len())
}

/// Runs until a signal stops it. Then it withdraws all endpoints and waits for `drain`.
///
/// # Errors
/// The file has an error at the start, or the cluster refuses all of its endpoints.
pub fn run(
    client: Client,
    path: PathBuf,
    host: Option<String>,
    drain: Duration,
    notify: fn(&str),
) -> Pin<Box<dyn Future<Output = Result<(), Error>>>> {
    // A boxed future is compiled here, and not in the binary, which optimises it at length.
    Box::pin(follow(client, path, host, drain, notify))
}

async fn follow(
    client: Client,
    path: PathBuf,
    host: Option<String>,
    drain: Duration,
    notify: fn(&str),
) -> Result<(), Error> {
    let mut signals = StopSignals::listen()?;
    signals.include_hangup()?;
    let name = path.display().to_string();
    let mut source = ServicesFile::new(path, host);
    let mut reconciler = Reconciler::new(client, notify);
    let mut loaded = Ok(source.load().await.map_err(Error::File)?);
    loop {
        notify(&match loaded {
            Ok(entries) => format!("loaded {name}: {}", reconciler.update(entries)),
            Err(error) => format!("error: {error}; the registrations stay as they are"),
        });
        loaded = tokio::select! {
            content = source.changed() => source.parse(content).await,
            signal = signals.next_signal() => match signal {
                Signal::HUP => source.load().await,
                _ => break,
            },
            rejection = reconciler.all_rejected() => return Err(Error::Cluster(rejection)),
        };
    }
    let stopping = async {
        reconciler.shutdown().await;
        sleep(drain).await;
    };
    tokio::select! {
        () = stopping => {}
        () = signals.interrupted() => {}
    }
    Ok(())
}
