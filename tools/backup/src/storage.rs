//! The place of a backup: a directory or a prefix in an S3 bucket. It stores named bytes, and knows nothing about them.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{self, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{env, fmt, io};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::local::LocalFileSystem;
use object_store::path::Path as ObjectPath;
use object_store::prefix::PrefixStore;
use object_store::{ObjectStore, ObjectStoreExt, RetryConfig};
use percent_encoding::percent_decode_str;
use tokio::task::spawn_blocking;

use crate::error::{Error, Problem};

/// How often and for how long a failed request to S3 is repeated, before the caller sees the error.
const RETRIES: usize = 3;
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);

/// Each of these sets of variables names a source of credentials. The client reports half a key itself.
const CREDENTIALS: [&[Key]; 5] = [
    &[Key::AccessKeyId],
    &[Key::SecretAccessKey],
    &[Key::WebIdentityTokenFile, Key::RoleArn],
    &[Key::ContainerCredentialsRelativeUri],
    &[
        Key::ContainerCredentialsFullUri,
        Key::ContainerAuthorizationTokenFile,
    ],
];

/// S3's codes for errors that only another configuration ends. The client has no variants for them in listings.
const REFUSALS: [&str; 4] = [
    "NoSuchBucket",
    "AccessDenied",
    "InvalidAccessKeyId",
    "SignatureDoesNotMatch",
];

/// A directory, or a prefix in an S3 bucket. Cheap to clone.
#[derive(Clone)]
pub struct Storage {
    url: String,
    objects: Arc<dyn ObjectStore>,
    directory: Option<PathBuf>,
}

impl Storage {
    /// Opens a path, `file:///PATH` or `s3://BUCKET/PREFIX`, without sending a request. S3's settings come from the
    /// variables `AWS_*`. Only `instance_credentials` allows asking EC2's metadata service for credentials.
    ///
    /// # Errors
    /// [`Error::Url`], [`Error::Directory`], [`Error::Endpoint`], [`Error::NoCredentials`], and [`Error::Storage`] for
    /// another invalid variable.
    pub fn open(url: &str, instance_credentials: bool) -> Result<Storage, Error> {
        let (objects, directory): (Arc<dyn ObjectStore>, _) = match directory(url)? {
            Some(dir) => {
                let unusable = |error| Error::Directory(dir.clone(), error);
                dir.read_dir().map_err(unusable)?;
                let files = LocalFileSystem::new_with_prefix(&dir)?;
                let files = files.with_fsync(true).with_automatic_cleanup(true);
                (Arc::new(files), Some(dir))
            }
            None => (bucket(url, instance_credentials)?, None),
        };
        Ok(Storage {
            url: url.to_owned(),
            objects,
            directory,
        })
    }

    /// Like [`Storage::open`], but creates a missing directory, which only its owner can read.
    ///
    /// # Errors
    /// Those of [`Storage::open`].
    pub fn create(url: &str, instance_credentials: bool) -> Result<Storage, Error> {
        if let Some(dir) = directory(url)? {
            create_private(&dir).map_err(|error| Error::Directory(dir, error))?;
        }
        Storage::open(url, instance_credentials)
    }

    /// Stores an object. It is durable on return, and appears whole or not at all.
    pub(crate) async fn put(&self, name: &str, bytes: Bytes) -> Result<(), Error> {
        if let Some(dir) = &self.directory {
            // A directory that has vanished may be an unmounted disk, so it is not created again.
            let top = dir.join(name.split('/').next().unwrap_or_default());
            in_directory(dir, move |dir| {
                dir.metadata().and_then(|_| create_private(&top))
            })
            .await?;
        }
        self.objects.put(&name.into(), bytes.into()).await?;
        Ok(())
    }

    /// Reads an object. If there is none, the error is [`Problem::Missing`].
    pub(crate) async fn get(&self, name: &str) -> Result<Bytes, Error> {
        match self.objects.get(&name.into()).await {
            Ok(found) => Ok(found.bytes().await?),
            Err(object_store::Error::NotFound { .. }) => Err(Problem::Missing(name.into()).into()),
            Err(error) => Err(error.into()),
        }
    }

    /// The names of the folders in `folder`.
    pub(crate) async fn folders(&self, folder: &str) -> Result<Vec<String>, Error> {
        if let Some(dir) = &self.directory {
            let folder = dir.join(folder);
            return in_directory(dir, move |_| subfolders(&folder)).await;
        }
        let folder = ObjectPath::from(folder);
        let found = self.objects.list_with_delimiter(Some(&folder)).await?;
        let names = found
            .common_prefixes
            .iter()
            .filter_map(ObjectPath::filename);
        Ok(names.map(str::to_owned).collect())
    }

    /// Calls `each` with the last part of the name and the size of the objects in `folder` whose names sort after `after`.
    pub(crate) async fn list(
        &self,
        folder: &str,
        after: Option<&str>,
        mut each: impl FnMut(&str, u64),
    ) -> Result<(), Error> {
        let folder = ObjectPath::from(folder);
        let mut found = match after.map(|name| folder.clone().join(name)) {
            Some(offset) => self.objects.list_with_offset(Some(&folder), &offset),
            None => self.objects.list(Some(&folder)),
        };
        while let Some(object) = found.try_next().await? {
            each(object.location.filename().unwrap_or_default(), object.size);
        }
        Ok(())
    }

    /// Deletes objects. Another recorder may have been faster.
    pub(crate) async fn delete(&self, names: Vec<String>) -> Result<(), Error> {
        let names = stream::iter(names).map(|name| Ok(ObjectPath::from(name)));
        let mut deleted = self.objects.delete_stream(names.boxed());
        while let Some(result) = deleted.next().await {
            match result {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}

impl fmt::Display for Storage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.url)
    }
}

/// Whether S3 has refused the bucket or the credentials.
pub(crate) fn is_refusal(error: &object_store::Error) -> bool {
    let text = error.to_string();
    REFUSALS.iter().any(|code| text.contains(code))
}

/// The directory that a URL names. `None` for S3.
fn directory(url: &str) -> Result<Option<PathBuf>, Error> {
    let invalid = || Error::Url(format!("{url:?}"));
    let dir = match url.split_once("://") {
        // A URL that has lost a slash would put the backup on the local disk unnoticed.
        None if url.starts_with("s3:") || url.starts_with("file:") => return Err(invalid()),
        None => url.to_owned(),
        Some(("s3", _)) => return Ok(None),
        Some(("file", rest)) => {
            let path = rest.strip_prefix("localhost").unwrap_or(rest);
            let path = percent_decode_str(path).decode_utf8().ok();
            let path = path.filter(|path| path.starts_with('/'));
            path.ok_or_else(invalid)?.into_owned()
        }
        Some(_) => return Err(invalid()),
    };
    path::absolute(dir).map(Some).map_err(|_| invalid())
}

/// Works on a backup's directory in another thread, so that a disk that hangs does not stop the metrics.
async fn in_directory<T: Send + 'static>(
    dir: &Path,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let owned = dir.to_owned();
    let done = spawn_blocking(move || work(&owned)).await;
    let done = done.map_err(io::Error::other).and_then(|done| done);
    done.map_err(|error| Error::Directory(dir.to_owned(), error))
}

/// The names of the folders in `dir`, if it exists. The object store's listing fails on other people's files, if they have
/// unusual names or are links that form a loop.
fn subfolders(dir: &Path) -> io::Result<Vec<String>> {
    let entries = match dir.read_dir() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry?;
        if entry.file_type().is_ok_and(|it| it.is_file()) {
            continue;
        }
        names.extend(entry.file_name().into_string().ok());
    }
    names.sort();
    Ok(names)
}

/// Creates a directory and its missing parents, durably and with mode 0700. An existing one keeps its mode.
fn create_private(dir: &Path) -> io::Result<()> {
    let Some(parent) = dir.parent().filter(|_| !dir.exists()) else {
        return Ok(());
    };
    create_private(parent)?;
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    keystead_platform::sync_dir(parent)
}

fn bucket(url: &str, instance_credentials: bool) -> Result<Arc<dyn ObjectStore>, Error> {
    let invalid = || Error::Url(format!("{url:?}"));
    let rest = url.strip_prefix("s3://").ok_or_else(invalid)?;
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    let prefix = ObjectPath::parse(prefix).map_err(|_| invalid())?;
    let is_name = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
    if bucket.is_empty() || !bucket.chars().all(is_name) {
        return Err(invalid());
    }
    let mut builder = from_environment();
    let is_set = |key: &Key| builder.get_config_value(key).is_some();
    let has_credentials = CREDENTIALS.iter().any(|keys| keys.iter().all(is_set));
    if !has_credentials && !instance_credentials {
        return Err(Error::NoCredentials);
    }
    let endpoint = [Key::S3Endpoint, Key::Endpoint];
    let endpoint = endpoint
        .iter()
        .find_map(|key| builder.get_config_value(key));
    if let Some(endpoint) = endpoint {
        // The client would panic at its first request.
        let uri = endpoint.parse::<hyper::Uri>().ok();
        match uri.as_ref().and_then(hyper::Uri::scheme_str) {
            Some("http") => builder = builder.with_allow_http(true),
            Some("https") => {}
            _ => return Err(Error::Endpoint(endpoint)),
        }
    }
    let retry = RetryConfig {
        max_retries: RETRIES,
        retry_timeout: RETRY_TIMEOUT,
        ..RetryConfig::default()
    };
    let objects = builder.with_bucket_name(bucket).with_retry(retry).build()?;
    Ok(Arc::new(PrefixStore::new(objects, prefix)))
}

/// Unlike `AmazonS3Builder::from_env`, this ignores empty variables, as AWS's tools do.
fn from_environment() -> AmazonS3Builder {
    let settings = env::vars_os().filter_map(|(name, value)| {
        let name = name.to_str().filter(|name| name.starts_with("AWS_"))?;
        let value = value.into_string().ok().filter(|value| !value.is_empty())?;
        Some((name.to_ascii_lowercase().parse::<Key>().ok()?, value))
    });
    settings.fold(AmazonS3Builder::new(), |builder, (key, value)| {
        builder.with_config(key, value)
    })
}
