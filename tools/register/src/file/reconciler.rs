//! The registrations of a file, each with a task of its own. A reload touches only the entries that
//! have changed, and a changed one replaces its predecessor without a gap.

use std::collections::BTreeMap;

use keystead_client::{Client, Error};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::format::{Entries, Fields};
use crate::registrar::Registrar;

/// A service and an address.
type Name = (String, String);

/// What this process keeps registered.
pub(super) struct Reconciler {
    client: Client,
    notify: fn(&str),
    listed: BTreeMap<Name, Listed>,
    tasks: JoinSet<Option<Rejection>>,
}

/// An entry with a task. Dropping it withdraws the endpoint.
struct Listed {
    fields: Fields,
    /// Tells the task that a successor has the address.
    replaced: oneshot::Sender<()>,
}

/// The cluster has refused an entry.
struct Rejection {
    name: Name,
    error: Error,
    /// The entry that it should have replaced.
    predecessor: Option<Listed>,
}

impl Reconciler {
    pub(super) fn new(client: Client, notify: fn(&str)) -> Reconciler {
        Reconciler {
            client,
            notify,
            listed: BTreeMap::new(),
            tasks: JoinSet::new(),
        }
    }

    /// Makes the registrations those of `entries`. Returns a summary of the changes.
    pub(super) fn update(&mut self, entries: Entries) -> String {
        let mut former = std::mem::take(&mut self.listed);
        let (mut new, mut changed) = (0, 0);
        for (name, entry) in entries {
            let predecessor = match former.remove(&name) {
                Some(same) if same.fields == entry.fields => {
                    self.listed.insert(name, same);
                    continue;
                }
                other => other,
            };
            match predecessor {
                Some(_) => changed += 1,
                None => new += 1,
            }
            let (replaced, end) = oneshot::channel();
            let registrar = Registrar::new(
                self.client.clone(),
                entry.register,
                entry.check,
                self.notify,
            );
            let registrar = registrar.with_service_in_name();
            self.tasks
                .spawn(keep_registered(name.clone(), registrar, predecessor, end));
            let fields = entry.fields;
            self.listed.insert(name, Listed { fields, replaced });
        }
        let (all, gone) = (self.listed.len(), former.len());
        format!("{all} listed, {new} new, {changed} changed, {gone} removed")
    }

    /// Reports the entries that the cluster refuses; the next update tries them again. Returns if
    /// it has refused all. The future may be dropped.
    pub(super) async fn all_rejected(&mut self) -> Error {
        while let Some(ended) = self.tasks.join_next().await {
            let Ok(Some(Rejection {
                name,
                error,
                predecessor,
            })) = ended
            else {
                continue;
            };
            let (service, address) = &name;
            (self.notify)(&format!(
                "error: the cluster refuses {address} of {service}: {}",
                error.server_message()
            ));
            // A later update may have replaced or removed the entry already.
            if self
                .listed
                .get(&name)
                .is_some_and(|it| it.replaced.is_closed())
            {
                self.listed.remove(&name);
                self.listed.extend(predecessor.map(|it| (name, it)));
                if self.listed.is_empty() {
                    return error;
                }
            }
        }
        std::future::pending().await
    }

    /// Withdraws all endpoints, and ends their leases.
    pub(super) async fn shutdown(mut self) {
        self.listed.clear();
        while self.tasks.join_next().await.is_some() {}
        // A lease that cannot be revoked expires.
        let _ = self.client.end_sessions().await;
    }
}

/// Keeps one endpoint registered until `end`. Its predecessor stays until the cluster has accepted
/// this one.
async fn keep_registered(
    name: Name,
    mut registrar: Registrar,
    mut predecessor: Option<Listed>,
    end: oneshot::Receiver<()>,
) -> Option<Rejection> {
    let keeping = async {
        if let Err(rejection) = registrar.register().await {
            return rejection;
        }
        if let Some(predecessor) = predecessor.take() {
            let _ = predecessor.replaced.send(());
        }
        registrar.report().await
    };
    let ended = tokio::select! {
        ended = end => ended,
        error = keeping => return Some(Rejection { name, error, predecessor }),
    };
    // A replaced registration is dropped without a notice, because its address stays.
    if ended.is_err() {
        registrar.withdraw().await;
    }
    None
}
