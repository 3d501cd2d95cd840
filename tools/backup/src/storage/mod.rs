//! The location of a backup: a directory or a prefix in a bucket. It stores named bytes, and knows
//! nothing about them.

mod bucket;
mod directory;
mod reopening;
mod throttling;
mod transport;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path as ObjectPath;
use object_store::{ObjectStore, ObjectStoreExt, PutMode};

use crate::error::{Error, Problem};
pub(crate) use bucket::is_refusal;
use directory::Directory;
use reopening::ReopeningBucket;

/// A deletion gives up after this many failures, because a bucket charges for refused requests too.
const MAX_FAILED_DELETIONS: usize = 8;

/// A directory, or a prefix in a bucket of S3, Azure or Google Cloud Storage. Cheap to clone.
#[derive(Clone)]
pub struct Storage {
    url: String,
    objects: Objects,
    directory: Option<Directory>,
    /// Whether the bucket's policy allows only writes with the condition that the object is new.
    /// Other buckets get no condition, because some servers do not implement it.
    needs_condition: Arc<AtomicBool>,
}

#[derive(Clone)]
enum Objects {
    Fixed(Arc<dyn ObjectStore>),
    Bucket(Arc<ReopeningBucket>),
}

impl Storage {
    /// Opens a path, `file:///PATH`, `s3://BUCKET/PREFIX`, `az://CONTAINER/PREFIX` or
    /// `gs://BUCKET/PREFIX`, without sending a request. A bucket's settings come from the
    /// environment variables `AWS_*`, `AZURE_*` or `GOOGLE_*`. Only `instance_credentials` allows
    /// asking the cloud's metadata service for credentials.
    ///
    /// # Errors
    /// [`Error::Url`], [`Error::Directory`], [`Error::Setting`], [`Error::NoCredentials`], and
    /// [`Error::Storage`] for any other invalid environment variable.
    pub fn open(url: &str, instance_credentials: bool) -> Result<Storage, Error> {
        let directory = Directory::named_by(url)?;
        let objects = match &directory {
            Some(directory) => Objects::Fixed(directory.open()?),
            None => Objects::Bucket(Arc::new(ReopeningBucket::open(url, instance_credentials)?)),
        };
        Ok(Storage {
            url: url.to_owned(),
            objects,
            directory,
            needs_condition: Arc::default(),
        })
    }

    /// Like [`Storage::open`], but creates a missing directory, which only its owner can read.
    ///
    /// # Errors
    /// Those of [`Storage::open`].
    pub fn create(url: &str, instance_credentials: bool) -> Result<Storage, Error> {
        if let Some(directory) = Directory::named_by(url)? {
            directory.create()?;
        }
        Storage::open(url, instance_credentials)
    }

    #[cfg(test)]
    pub(crate) fn of_bucket(objects: impl ObjectStore) -> Storage {
        Storage {
            url: objects.to_string(),
            objects: Objects::Fixed(Arc::new(objects)),
            directory: None,
            needs_condition: Arc::default(),
        }
    }

    fn objects(&self) -> Arc<dyn ObjectStore> {
        match &self.objects {
            Objects::Fixed(objects) => objects.clone(),
            Objects::Bucket(bucket) => bucket.objects(),
        }
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.directory.is_some()
    }

    /// Stores an object. It is durable on return, and appears whole or not at all.
    ///
    /// A name is never used for two contents. So if a bucket refuses to replace an object, as after
    /// an attempt whose response was lost, that object counts.
    pub(crate) async fn put(&self, name: &str, bytes: Bytes) -> Result<(), Error> {
        use object_store::Error::{AlreadyExists, PermissionDenied, Precondition};
        let name = ObjectPath::from(name);
        if let Some(directory) = &self.directory {
            directory.prepare(name.as_ref()).await?;
            self.objects().put(&name, bytes.into()).await?;
            return Ok(());
        }
        let objects = self.objects();
        let put = |mode: PutMode| objects.put_opts(&name, bytes.clone().into(), mode.into());
        let needs_condition = self.needs_condition.load(Ordering::Relaxed);
        let mut stored = match needs_condition {
            true => put(PutMode::Create).await,
            false => put(PutMode::Overwrite).await,
        };
        if !needs_condition && matches!(stored, Err(PermissionDenied { .. })) {
            let conditional = put(PutMode::Create).await;
            self.needs_condition
                .fetch_or(conditional.is_ok(), Ordering::Relaxed);
            stored = conditional.or(stored);
        }
        match stored {
            Err(AlreadyExists { .. } | PermissionDenied { .. } | Precondition { .. })
                if objects.head(&name).await.is_ok() =>
            {
                Ok(())
            }
            stored => Ok(stored.map(drop)?),
        }
    }

    /// Reads an object. If there is none, the error is [`Problem::Missing`].
    pub(crate) async fn get(&self, name: &str) -> Result<Bytes, Error> {
        match self.objects().get(&name.into()).await {
            Ok(found) => Ok(found.bytes().await?),
            Err(object_store::Error::NotFound { .. }) => Err(Problem::Missing(name.into()).into()),
            Err(error) => Err(error.into()),
        }
    }

    /// The names of the directories in `dir`.
    pub(crate) async fn dirs(&self, dir: &str) -> Result<Vec<String>, Error> {
        if let Some(directory) = &self.directory {
            return directory.dirs(dir).await;
        }
        let dir = ObjectPath::from(dir);
        let found = self.objects().list_with_delimiter(Some(&dir)).await?;
        let names = found
            .common_prefixes
            .iter()
            .filter_map(ObjectPath::filename);
        Ok(names.map(str::to_owned).collect())
    }

    /// Calls `each` with the last part of the name and the size of the objects in `dir`. It may
    /// leave out those whose names sort before `after`.
    pub(crate) async fn list(
        &self,
        dir: &str,
        after: Option<&str>,
        mut each: impl FnMut(&str, u64),
    ) -> Result<(), Error> {
        let dir = ObjectPath::from(dir);
        let mut found = match after.map(|name| dir.clone().join(name)) {
            Some(offset) => self.objects().list_with_offset(Some(&dir), &offset),
            None => self.objects().list(Some(&dir)),
        };
        while let Some(object) = found.try_next().await? {
            each(object.location.filename().unwrap_or_default(), object.size);
        }
        Ok(())
    }

    /// Deletes objects. Another backup agent may have been faster. A few that cannot be deleted do
    /// not keep the others; the error is that of the first.
    pub(crate) async fn delete(&self, names: Vec<String>) -> Result<(), Error> {
        let names = stream::iter(names).map(|name| Ok(ObjectPath::from(name)));
        let mut deleted = self.objects().delete_stream(names.boxed());
        let mut errors = Vec::new();
        while errors.len() < MAX_FAILED_DELETIONS
            && let Some(result) = deleted.next().await
        {
            match result {
                Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                Err(error) => errors.push(error),
            }
        }
        errors
            .into_iter()
            .next()
            .map_or(Ok(()), |it| Err(it.into()))
    }

    /// Removes what killed writers have left below `dir`. A bucket does that by itself.
    pub(crate) async fn remove_drafts(&self, dir: &str) -> Result<(), Error> {
        match &self.directory {
            Some(directory) => directory.remove_drafts(dir).await,
            None => Ok(()),
        }
    }
}

impl fmt::Display for Storage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.url)
    }
}
