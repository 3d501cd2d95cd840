//! A bucket in memory that counts requests as S3 does, and whose faults a test chooses.

use std::collections::VecDeque;
use std::fmt;
use std::future::pending;
use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};

#[derive(Clone, Debug, Default)]
pub(super) struct Bucket {
    objects: Arc<InMemory>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub requests: u64,
    /// How many more chunks are written, read or deleted. Further attempts hang.
    pub steps_left: Option<usize>,
    /// The objects whose names contain this cannot be deleted.
    pub locked: Option<String>,
    pub damages_chunks: bool,
    /// The results of the next listings of chunks.
    pub listings: VecDeque<Vec<ObjectMeta>>,
}

impl Bucket {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread has panicked")
    }

    pub(super) async fn objects(&self) -> Vec<ObjectMeta> {
        self.objects.list(None).try_collect().await.expect("listed")
    }

    pub(super) async fn chunks(&self) -> Vec<ObjectMeta> {
        let objects = self.objects().await.into_iter();
        objects.filter(|it| has_changes(&it.location)).collect()
    }

    async fn step(&self, path: &Path) {
        match self
            .state()
            .steps_left
            .as_mut()
            .filter(|_| has_changes(path))
        {
            Some(0) => {}
            Some(left) => return *left -= 1,
            None => return,
        }
        pending().await
    }

    async fn remove(self, path: Path) -> Result<Path> {
        self.step(&path).await;
        let locked = self.state().locked.clone();
        if locked.is_some_and(|it| path.as_ref().contains(&it)) {
            let (path, source) = (path.into(), "locked".into());
            return Err(Error::PermissionDenied { path, source });
        }
        self.objects.delete(&path).await.map(|()| path)
    }
}

fn has_changes(path: &Path) -> bool {
    path.as_ref().contains("/changes")
}

#[async_trait]
impl ObjectStore for Bucket {
    async fn put_opts(&self, path: &Path, bytes: PutPayload, how: PutOptions) -> Result<PutResult> {
        self.state().requests += 1;
        self.step(path).await;
        let is_damaged = self.state().damages_chunks && has_changes(path);
        let bytes = if is_damaged { "damaged".into() } else { bytes };
        self.objects.put_opts(path, bytes, how).await
    }

    async fn get_opts(&self, path: &Path, how: GetOptions) -> Result<GetResult> {
        self.state().requests += 1;
        self.step(path).await;
        self.objects.get_opts(path, how).await
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.state().requests += paths.size_hint().0.div_ceil(1000) as u64;
        let bucket = self.clone();
        paths.and_then(move |it| bucket.clone().remove(it)).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.state().requests += 1;
        let of_chunks = prefix.filter(|it| has_changes(it));
        match of_chunks.and_then(|_| self.state().listings.pop_front()) {
            Some(listing) => stream::iter(listing).map(Ok).boxed(),
            None => self.objects.list(prefix),
        }
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.state().requests += 1;
        self.objects.list_with_delimiter(prefix).await
    }

    async fn put_multipart_opts(
        &self,
        _: &Path,
        _: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        unreachable!("a backup stores each object with one request")
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        unreachable!("a backup copies no object")
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("the bucket")
    }
}
