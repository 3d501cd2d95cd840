//! Reads the file of services, and notices when it has changed.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use keystead_client::text_file;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::format::{self, Entries};

/// Room for a few thousand services.
const MAX_FILE_BYTES: usize = 1 << 20;
/// How often the file is read. That finds a change however it was made: in place, by a rename or
/// through a link.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The bytes of the file, or why there are none.
type Content = Result<Vec<u8>, String>;

/// The file. Its methods work on another thread, so that a slow disk does not delay the renewal of
/// leases.
pub(super) struct ServicesFile {
    path: PathBuf,
    host: Option<String>,
    /// What the last load has found.
    loaded: Content,
}

impl ServicesFile {
    pub(super) fn new(path: PathBuf, host: Option<String>) -> ServicesFile {
        let loaded = Ok(Vec::new());
        ServicesFile { path, host, loaded }
    }

    /// Reads and parses the file.
    ///
    /// # Errors
    /// The error, after the file's name and its line.
    pub(super) async fn load(&mut self) -> Result<Entries, String> {
        let content = self.read().await;
        self.parse(content).await
    }

    /// Waits until the file has new content, and has kept that for a moment: its writer may not
    /// have finished. The future may be dropped.
    pub(super) async fn changed(&self) -> Content {
        let mut before = self.loaded.clone();
        loop {
            sleep(POLL_INTERVAL).await;
            let now = self.read().await;
            if now == before && now != self.loaded {
                return now;
            }
            before = now;
        }
    }

    /// Like [`ServicesFile::load`], for what [`ServicesFile::changed`] has returned.
    pub(super) async fn parse(&mut self, content: Content) -> Result<Entries, String> {
        self.loaded.clone_from(&content);
        let name = self.path.display();
        let bytes = content.map_err(|error| format!("{name}: {error}"))?;
        let text = text_file::decode(&bytes).ok_or_else(|| {
            let valid = bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid());
            let line = valid.matches('\n').count() + 1;
            format!("{name}:{line}: the text is neither UTF-8 nor UTF-16")
        })?;
        let entries = match spawn_blocking(move || format::parse(&text)).await {
            Ok(parsed) => parsed.map_err(|error| format!("{name}:{error}")),
            Err(error) => Err(format!("{name}: {error}")),
        };
        format::with_host(entries?, self.host.as_deref()).map_err(|it| format!("{name}: {it}"))
    }

    async fn read(&self) -> Content {
        let path = self.path.clone();
        let read = spawn_blocking(move || read(&path)).await;
        let read = read.unwrap_or_else(|error| Err(error.into()));
        read.map_err(|error| error.to_string())
    }
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(MAX_FILE_BYTES as u64 + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() > MAX_FILE_BYTES {
        let limit = MAX_FILE_BYTES >> 20;
        return Err(io::Error::other(format!(
            "a file of services may have at most {limit} MiB"
        )));
    }
    Ok(bytes)
}
