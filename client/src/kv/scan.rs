//! Scans a range of any size at one revision. It reads page by page, only as the caller asks for
//! keys.
//!
//! The first page determines the revision. The remaining keys arrive in one RangeStream if the
//! server supports it, and otherwise in pages. After a stream has broken, the next keys are read as
//! a page, which has the retries of ordinary calls.

use bytes::{BufMut, Bytes, BytesMut};
use keystead_proto::etcdserverpb::RangeStreamResponse;
use keystead_proto::mvccpb::KeyValue;
use tokio::time::timeout;

use crate::client::Client;
use crate::engine::channel::{Receiver, rpc};
use crate::kv::range::{Range, RangeResult};
use crate::types::error::{Kind, Result};
use crate::types::key_range::KeyRange;

/// The default page size in keys. With small values, a page has about 100 KB.
const DEFAULT_PAGE_KEYS: i64 = 500;

/// Which keys to scan, and the options.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Scan {
    /// The keys, which are returned in order.
    pub keys: KeyRange,
    /// The revision to read at; 0 for the current one when the first page is read.
    pub revision: i64,
    /// The most keys in a page; 0 for 500. Pages shrink if the server finds them too large.
    pub page: i64,
    /// Return no values.
    pub keys_only: bool,
    /// See [`Range::serializable`].
    pub serializable: bool,
}

impl Scan {
    /// Scans all of `keys` at the current revision.
    pub fn new(keys: KeyRange) -> Scan {
        Scan {
            keys,
            ..Scan::default()
        }
    }
}

/// Returns the keys of a [`Scan`] one by one. It keeps one page in memory; flow control stops the
/// server while it is not read.
#[must_use = "a scanner does nothing until `next` is awaited"]
pub struct Scanner {
    client: Client,
    scan: Scan,
    page: std::vec::IntoIter<KeyValue>,
    /// There may be more keys after `page`.
    more: bool,
    source: ReadMode,
}

debug_fields!(Scanner, |it| scan: it.scan);

/// How the next keys are read.
enum ReadMode {
    /// Read a page, because the scan has just begun or its stream broke. Afterwards open a stream.
    Page,
    /// Open a stream.
    Stream,
    /// Read from the open stream.
    Streaming(Receiver<RangeStreamResponse>),
    /// Read only pages, because the server does not support RangeStream.
    Pages,
}

impl Client {
    /// Reads a range of any size, page by page at one revision. The first call to the scanner sends
    /// the first request.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// # use keystead_client::{KeyRange, Scan};
    /// let mut users = client.scan(Scan::new(KeyRange::prefix("users/")));
    /// while let Some(user) = users.next().await? {
    ///     println!("{:?} at {}", user.key, users.revision());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn scan(&self, scan: Scan) -> Scanner {
        Scanner {
            client: self.clone(),
            scan,
            page: Vec::new().into_iter(),
            more: true,
            source: ReadMode::Page,
        }
    }
}

impl Scanner {
    /// The next key; `None` after the last one.
    ///
    /// # Errors
    /// See [`Scanner::next_batch`].
    pub async fn next(&mut self) -> Result<Option<KeyValue>> {
        loop {
            if let Some(kv) = self.page.next() {
                return Ok(Some(kv));
            }
            match self.read().await? {
                Some(page) => self.page = page.into_iter(),
                None => return Ok(None),
            }
        }
    }

    /// The remaining keys of the current page, or the next page; `None` after the last one.
    ///
    /// # Errors
    /// `Compacted`: the revision was compacted during the scan. The keys returned so far are
    /// complete and correct for that revision. After any other error, call again for the same page.
    pub async fn next_batch(&mut self) -> Result<Option<Vec<KeyValue>>> {
        let remaining: Vec<KeyValue> = self.page.by_ref().collect();
        if remaining.is_empty() {
            self.read().await
        } else {
            Ok(Some(remaining))
        }
    }

    /// The revision at which all pages are read; 0 before the first page, unless the scan specified
    /// one.
    pub fn revision(&self) -> i64 {
        self.scan.revision
    }

    /// All keys have been returned, and the last page was complete.
    pub(crate) fn is_done(&self) -> bool {
        !self.more && self.page.len() == 0
    }

    /// Ends the scan. No more keys are returned.
    pub fn cancel(&mut self) {
        self.page = Vec::new().into_iter();
        self.more = false;
        self.source = ReadMode::Pages;
    }

    async fn read(&mut self) -> Result<Option<Vec<KeyValue>>> {
        let client = &self.client.for_bulk_call();
        let kvs = loop {
            if !self.more {
                return Ok(None);
            }
            if client.call_options().deadline.is_zero() {
                return Err(client.channel().timeout_error());
            }
            match &mut self.source {
                ReadMode::Page => {
                    let page = self.read_page(client).await?;
                    self.source = ReadMode::Stream;
                    break page;
                }
                ReadMode::Pages => break self.read_page(client).await?,
                ReadMode::Stream => self.open(client).await?,
                ReadMode::Streaming(_) => {
                    if let Some(part) = self.read_part(client).await? {
                        break part;
                    }
                }
            }
        };
        if let Some(last) = kvs.last() {
            self.scan.keys.key = after(&last.key);
        }
        Ok((!kvs.is_empty()).then_some(kvs))
    }

    async fn read_page(&mut self, client: &Client) -> Result<Vec<KeyValue>> {
        let page = loop {
            let range = self.range();
            let keys = range.limit;
            match client.range(range).await {
                Err(error) if error.kind == Kind::TooLarge && keys > 1 => self.scan.page = keys / 2,
                page => break page?,
            }
        };
        // All further pages are read at this revision.
        if self.scan.revision == 0 {
            self.scan.revision = page.header.revision;
        }
        self.more = page.more && !page.kvs.is_empty();
        Ok(page.kvs)
    }

    async fn open(&mut self, client: &Client) -> Result<()> {
        let request = Range {
            limit: 0,
            ..self.range()
        };
        let request = request.into_request(client.keys());
        let options = client.call_options();
        let channel = client.channel();
        let (mut sender, parts) = channel.open(&rpc::RANGE_STREAM, &options).await?;
        sender.send(&request);
        sender.finish();
        self.source = ReadMode::Streaming(parts);
        Ok(())
    }

    /// The next part of the stream; `None` when the stream has ended or another way of reading must
    /// be used.
    async fn read_part(&mut self, client: &Client) -> Result<Option<Vec<KeyValue>>> {
        let ReadMode::Streaming(parts) = &mut self.source else {
            return Ok(None);
        };
        let namespace = client.keys();
        let limit = client.call_options().deadline;
        let part = match client.channel().times_silence {
            true => parts.next_within(limit).await,
            // A silent stream leaves time for a page.
            false => timeout(limit, parts.next_within(limit / 2))
                .await
                .unwrap_or(None),
        };
        match part {
            Some(Ok(Some(part))) => {
                let part = part.range_response.unwrap_or_default();
                let kvs = RangeResult::new(part, namespace).kvs;
                Ok((!kvs.is_empty()).then_some(kvs))
            }
            Some(Ok(None)) => {
                self.more = false;
                Ok(None)
            }
            Some(Err(error)) if error.kind == Kind::Unimplemented => {
                self.source = ReadMode::Pages;
                Ok(None)
            }
            Some(Err(error)) if !error.retryable => Err(error),
            Some(Err(_)) | None => {
                self.source = ReadMode::Page;
                Ok(None)
            }
        }
    }

    fn range(&self) -> Range {
        let page = self.scan.page;
        Range {
            keys: self.scan.keys.clone(),
            limit: if page > 0 { page } else { DEFAULT_PAGE_KEYS },
            revision: self.scan.revision,
            keys_only: self.scan.keys_only,
            serializable: self.scan.serializable,
            ..Range::default()
        }
    }
}

/// The smallest key greater than `key`.
fn after(key: &[u8]) -> Bytes {
    let mut next = BytesMut::with_capacity(key.len() + 1);
    next.put_slice(key);
    next.put_u8(0);
    next.freeze()
}
