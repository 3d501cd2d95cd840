//! Opens a bucket again when a file with its credentials has changed, as secret managers rotate
//! them.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use keystead_server::tls::FileVersion;
use object_store::ObjectStore;

use super::bucket;
use crate::error::Error;

const VARIABLE_PREFIXES: [&str; 3] = ["AWS_", "AZURE_", "GOOGLE_"];

/// A bucket's client, and the files from which it may have read settings.
pub(super) struct ReopeningBucket {
    url: String,
    instance_credentials: bool,
    files: Vec<PathBuf>,
    opened: Mutex<Opened>,
}

struct Opened {
    versions: Vec<Option<FileVersion>>,
    objects: Arc<dyn ObjectStore>,
}

impl ReopeningBucket {
    pub(super) fn open(url: &str, instance_credentials: bool) -> Result<Self, Error> {
        let files = files_in_environment();
        // The versions come first, so that a change while the files are read is noticed later.
        let versions = versions(&files);
        let objects = bucket::open(url, instance_credentials)?;
        Ok(Self {
            url: url.to_owned(),
            instance_credentials,
            files,
            opened: Mutex::new(Opened { versions, objects }),
        })
    }

    /// The client for the next request. While the files cannot be used, it keeps their previous
    /// contents.
    pub(super) fn objects(&self) -> Arc<dyn ObjectStore> {
        let mut opened = self.opened.lock().unwrap_or_else(PoisonError::into_inner);
        let versions = versions(&self.files);
        if versions != opened.versions {
            opened.versions = versions;
            match bucket::open(&self.url, self.instance_credentials) {
                Ok(objects) => {
                    tracing::info!("loaded changed credential files");
                    opened.objects = objects;
                }
                Err(error) => {
                    tracing::warn!(%error, "could not use changed credential files; keeping the previous credentials")
                }
            }
        }
        opened.objects.clone()
    }
}

/// Leaves out pipes, which can be read only once.
fn files_in_environment() -> Vec<PathBuf> {
    let specifies_file = |name: &str| {
        let suffixes = [
            "_FILE",
            "_PATH",
            "_CREDENTIALS",
            "_SERVICE_ACCOUNT",
            "_CA_BUNDLE",
        ];
        suffixes.iter().any(|it| name.ends_with(it))
    };
    let variables = VARIABLE_PREFIXES.into_iter().flat_map(bucket::variables);
    let paths =
        variables.filter_map(|(name, value)| specifies_file(&name).then(|| PathBuf::from(value)));
    paths.filter(|path| path.is_file()).collect()
}

fn versions(files: &[PathBuf]) -> Vec<Option<FileVersion>> {
    files.iter().map(|file| FileVersion::of(file)).collect()
}
