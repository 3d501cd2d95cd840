//! One rendering: the template runs on a thread of its own, and each key that it asks for is read
//! at the same revision. A failed read aborts the rendering, so a missing response is never
//! mistaken for missing keys.

use std::collections::HashMap;
use std::panic::resume_unwind;
use std::sync::Arc;

use keystead_client::{Client, KeyRange, KeyValue, Scan};
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_blocking;

use crate::error::Error;
use crate::language::{RangeReader, Template};

/// The different keys and prefixes of one rendering. Each costs a call and a watch.
const MAX_RANGES: usize = 1000;
/// The size of their keys and values, as for a client's cache.
const MAX_BYTES: usize = 256 << 20;

/// Renders a template once, from the current state of the cluster.
///
/// # Errors
/// [`Error::Read`], [`Error::TooMuch`], [`Error::Template`], [`Error::NotReady`].
pub async fn render(client: &Client, template: Template) -> Result<String, Error> {
    Snapshot::default().render(client, template).await
}

/// The keys that a rendering has read.
#[derive(Default)]
pub(crate) struct Snapshot {
    /// 0 until the first read.
    revision: i64,
    ranges: HashMap<KeyRange, Arc<[KeyValue]>>,
    size_bytes: usize,
}

impl Snapshot {
    pub(crate) async fn render(
        &mut self,
        client: &Client,
        template: Template,
    ) -> Result<String, Error> {
        let (asking, mut requests) = mpsc::channel(1);
        let source: RangeReader = Arc::new(move |range| {
            let (reply, response) = oneshot::channel();
            asking.blocking_send((range, reply)).ok()?;
            response.blocking_recv().ok()
        });
        let mut rendering = spawn_blocking(move || template.render(&source));
        loop {
            tokio::select! {
                text = &mut rendering => return text.unwrap_or_else(|it| resume_unwind(it.into_panic())),
                Some((range, reply)) = requests.recv() => {
                    let kvs = self.read(client, range).await?;
                    // The template's thread waits for it.
                    let _ = reply.send(kvs);
                }
            }
        }
    }

    /// The ranges that were read, and their revision.
    pub(crate) fn into_ranges(self) -> (Vec<KeyRange>, i64) {
        (self.ranges.into_keys().collect(), self.revision)
    }

    async fn read(&mut self, client: &Client, range: KeyRange) -> Result<Arc<[KeyValue]>, Error> {
        if let Some(known) = self.ranges.get(&range) {
            return Ok(known.clone());
        }
        within(self.ranges.len() + 1, MAX_RANGES, "keys and prefixes")?;
        let mut scanner = client.scan(Scan {
            revision: self.revision,
            ..Scan::new(range.clone())
        });
        let failed = |cause| Error::Read {
            keys: format!("{:?}", String::from_utf8_lossy(&range.key)),
            cause,
        };
        let mut kvs = Vec::new();
        while let Some(kv) = scanner.next().await.map_err(failed)? {
            self.size_bytes += size_of::<KeyValue>() + kv.key.len() + kv.value.len();
            within(self.size_bytes, MAX_BYTES, "bytes")?;
            kvs.push(kv);
        }
        self.revision = scanner.revision();
        Ok(self.ranges.entry(range).or_insert(kvs.into()).clone())
    }
}

fn within(amount: usize, limit: usize, unit: &'static str) -> Result<(), Error> {
    if amount > limit {
        return Err(Error::TooMuch { limit, unit });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::time::Duration;

    use keystead_client::ConnectOptions;

    use super::*;

    #[tokio::test]
    async fn a_cluster_that_does_not_respond_gives_no_empty_list() {
        let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = silent.local_addr().expect("its address");
        let mut options = ConnectOptions::new([address.to_string()]);
        options.call.deadline = Duration::from_millis(50);
        let client = Client::lazy(options).expect("an address is an endpoint");
        let template = Template::new("t", "{{ service('api') }}").expect("a template");
        let rendered = render(&client, template).await;
        assert!(matches!(rendered, Err(Error::Read { .. })), "{rendered:?}");
    }
}
