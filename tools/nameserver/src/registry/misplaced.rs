//! Explains in the log why a name does not exist, if its service was registered without the prefix.
//! No response waits for this.

use std::collections::HashSet;
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use hickory_server::proto::rr::Name;
use keystead_client::{Client, Error, KeyRange, Kind, Range, RegistryEntry};
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::domain::{Domain, Subject, split_path};

/// Further names are dropped until a client asks for them again.
const MAX_WAITING: usize = 8;
/// The pause after each name, so that DNS clients cannot put load on the cluster.
const PAUSE: Duration = Duration::from_secs(1);
/// The search ends after this many warnings, which have made the point.
const MAX_REPORTED: usize = 100;

/// Looks for missing names outside the prefix.
pub(crate) struct MisplacedServices {
    prefix: String,
    domain: Domain,
    missing: mpsc::Receiver<Name>,
    reported: HashSet<String>,
}

impl MisplacedServices {
    /// Also returns the queue for the names that got NXDOMAIN.
    pub(crate) fn new(prefix: String, domain: Domain) -> (Self, mpsc::Sender<Name>) {
        let (sender, missing) = mpsc::channel(MAX_WAITING);
        let reported = HashSet::new();
        (
            Self {
                prefix,
                domain,
                missing,
                reported,
            },
            sender,
        )
    }

    pub(crate) async fn run(mut self, client: &Client) -> Infallible {
        while self.reported.len() < MAX_REPORTED
            && let Some(name) = self.missing.recv().await
        {
            match self.search(client, &name).await {
                // Repeated refusals would look like an attack in the cluster's metrics.
                Err(error) if error.kind == Kind::PermissionDenied => {
                    let prefix = &self.prefix;
                    tracing::info!(%name, prefix, "a name does not exist; DNS serves only the services below the prefix");
                    break;
                }
                _ => sleep(PAUSE).await,
            }
        }
        pending().await
    }

    async fn search(&mut self, client: &Client, name: &Name) -> Result<(), Error> {
        let (Subject::Service(path) | Subject::Srv(path)) = self.domain.subject(name) else {
            return Ok(());
        };
        // The last label may be a tag.
        for path in [&path, split_path(&path).0] {
            let start = path.replace('.', "/");
            let service = start.trim_end_matches('/');
            if service.is_empty()
                || start.starts_with(&self.prefix)
                || self.reported.contains(service)
            {
                continue;
            }
            let first = Range {
                limit: 1,
                ..Range::new(KeyRange::prefix(start.clone()))
            };
            let kvs = client.range(first).await?.kvs;
            let entry = kvs
                .first()
                .and_then(|kv| RegistryEntry::decode(&kv.key, &kv.value));
            if entry.is_some_and(|it| it.service == service) {
                let prefix = &self.prefix;
                tracing::warn!(
                    service,
                    "DNS omits a service outside --prefix; register it as {prefix}{service}"
                );
                self.reported.insert(service.to_owned());
            }
        }
        Ok(())
    }
}
