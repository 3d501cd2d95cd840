//! Checks of the watch stream's health: a silent stream, a member that is behind revisions seen
//! earlier, and a member of another cluster.

use std::sync::Arc;

use bytes::Bytes;
use keystead_proto::etcdserverpb::{MemberListRequest, RangeRequest};
use tokio::time::Instant;

use super::StreamHandle;
use super::open_stream::{Check, OpenStream};
use super::watch_stream::{End, WatchStream};
use crate::engine::channel::{Effect, Failure, rpc};
use crate::engine::watch::delay::Delay;
use crate::engine::watch::notice::ResetCause;
use crate::types::error::{Error, Kind, Result};
use crate::types::header::Header;

impl WatchStream {
    /// A member was behind a revision seen earlier. A linearizable read tells a lagging member from
    /// a restored cluster.
    pub(super) async fn verify(&mut self) {
        let confirmed = self.slots.values().map(|slot| slot.feed.confirmed()).max();
        let Some(key) = self.slots.values().next().map(|slot| slot.feed.key()) else {
            return;
        };
        match read(self.handle.clone(), key.clone()).await {
            Ok(header) if header.cluster_id != self.cluster => {
                self.failed(other_cluster(header.cluster_id, ""));
            }
            Ok(header) => {
                if header.revision < confirmed.unwrap_or(0) {
                    self.restored(header);
                } else if header.raft_term < self.term {
                    // A standby has its source's cluster id and revisions, but members and terms of
                    // its own.
                    if lacks_member(self.handle.clone(), self.term_member).await {
                        (self.term, self.term_member) = (header.raft_term, header.member_id);
                    } else {
                        self.restored(header);
                    }
                }
                self.lag_expected = true;
            }
            Err(error) => self.failed(error),
        }
    }

    fn restored(&mut self, header: Header) {
        tracing::warn!(
            revision = header.revision,
            "the cluster is at an older revision than its watches: it was restored from a snapshot"
        );
        (self.term, self.term_member) = (header.raft_term, header.member_id);
        for slot in self.slots.values() {
            slot.feed.gap(ResetCause::Restored);
        }
        self.queue.retain(|number| {
            self.slots
                .get(number)
                .is_some_and(|slot| slot.feed.needs_stream())
        });
        for slot in self.slots.values_mut() {
            slot.queued &= slot.feed.needs_stream();
        }
    }

    /// Leaves a member of another cluster. When every endpoint reports the same other cluster id,
    /// the cluster was restored under a new id and the watches continue there. The endpoints of a
    /// cluster that is demoted or superseded, or of a standby that has stopped following, have no
    /// say.
    pub(super) fn met_other_cluster(&mut self, stream: &OpenStream, cluster: u64) {
        let endpoint = stream.responses.endpoint();
        let before = self
            .other_clusters
            .insert(endpoint.to_owned(), Some(cluster));
        let reported = self.other_clusters.values();
        let agreeing = reported.filter(|id| id.is_none_or(|id| id == cluster));
        if agreeing.count() < self.handle.channel.balancer.endpoints() {
            if before != Some(Some(cluster)) {
                tracing::warn!(
                    endpoint,
                    "the member belongs to another cluster, as after a restore; watches move there only when all \
                     endpoints do, or when the program restarts"
                );
            }
            stream.responses.skip_endpoint();
            self.failed(other_cluster(cluster, endpoint));
            return;
        }
        self.other_clusters.clear();
        self.cluster = cluster;
        self.detach_all(None);
        self.restored(Header::default());
        self.lag_expected = true;
    }

    /// Runs the timeouts that are due. Returns when to check again.
    pub(super) fn check_timeouts(&mut self, stream: &mut OpenStream) -> Result<Instant, End> {
        let now = Instant::now();
        let timeouts = self.handle.timeouts;
        let silent_since = stream.responses.silent_since(stream.last_received);
        if silent_since > stream.last_received {
            self.delay.continues("a large message is arriving slowly");
        } else if stream.responses.is_left_behind() {
            // Only between messages, so that a move discards no transfer.
            return Err(End::Moved);
        }

        if stream.check.is_some() {
            return Ok(now + timeouts.silence);
        }
        if stream.awaits_response() {
            let due = stream.awaiting_since.max(silent_since) + self.handle.call.deadline;
            if now < due {
                return Ok(due.min(now + timeouts.silence));
            }
            return Err(hung(stream));
        }
        if stream.ids.is_empty() {
            return Ok(now + timeouts.silence);
        }

        // On a busy member, a probe waits to share a renewal's packet, and may take longer.
        let grace = stream.responses.grace().min(timeouts.progress);
        let Some(asked) = stream.progress_asked else {
            let due = silent_since + timeouts.silence + grace;
            if now < due {
                return Ok(due);
            }
            self.handle.channel.balancer.probes.notify_waiters();
            stream.ask_progress();
            return Ok(now + timeouts.progress);
        };
        let due = asked.max(silent_since) + timeouts.progress + grace;
        if now < due {
            return Ok(due);
        }

        // The read below would wait for the new connection, and so say nothing about this one.
        if stream.responses.is_retired() {
            return Ok(now + timeouts.silence);
        }

        // A missing response is normal when a watch begins above the store's revision, as every
        // watch of an idle store does after it has resumed. A read of the store's revision tells
        // that case from a hung stream.
        if let Some(slot) = self.slots.values().find(|slot| slot.active.is_some()) {
            let read = read(self.handle.clone(), slot.feed.key().clone());
            stream.check = Some(Check {
                sent: now,
                read: Box::pin(read),
            });
        }
        Ok(now + timeouts.silence)
    }

    /// Sends a probe along with a renewal, if a whole interval has passed since the last one was
    /// sent. The probe's own timer starts at the response, and that of a renewal at the request.
    /// Slow responses would otherwise separate their packets, and keep a busy member overloaded.
    pub(super) fn probe_with_renewal(&self, stream: &mut OpenStream) {
        let is_waiting =
            stream.check.is_some() || stream.progress_asked.is_some() || stream.awaits_response();
        let silence = self.handle.timeouts.silence;
        let is_due = stream.last_probe.is_some_and(|it| it.elapsed() >= silence);
        if is_due && !is_waiting && !stream.ids.is_empty() {
            stream.ask_progress();
        }
    }

    /// Judges a silent stream by the result of a linearizable read.
    pub(super) fn checked(
        &mut self,
        stream: &mut OpenStream,
        checked: Result<Header>,
    ) -> Option<End> {
        let sent = stream.check.take()?.sent;
        let silent =
            stream.progress_asked.take().is_some() && stream.responses.silent_since(sent) == sent;
        let header = match checked {
            Ok(header) => header,
            Err(error) => {
                // A read needs a leader, so its failure says nothing about a stream that needs
                // none.
                let is_down = matches!(error.kind, Kind::DeadlineExceeded | Kind::Unavailable);
                let hangs = silent && is_down && self.handle.call.requires_leader;
                return hangs.then(|| hung(stream));
            }
        };

        if !silent || header.cluster_id != self.cluster {
            return None;
        }

        let mut idle = false;
        for slot in self.slots.values().filter(|slot| slot.active.is_some()) {
            slot.feed.confirm_current(header.revision, sent);
            let next = slot.feed.next_revision();
            idle |= next.is_none_or(|next| next > header.revision);
        }

        stream.last_received = Instant::now();
        if !idle {
            return Some(hung(stream));
        }
        self.delay = Delay::None;
        None
    }
}

/// Reports the endpoint of a stream that did not respond in time.
fn hung(stream: &OpenStream) -> End {
    stream.responses.eject_endpoint();
    let failure = Failure::Broken("the server stopped responding on the watch stream".to_owned());
    End::Broken(Error::new(
        failure,
        Effect::Read,
        stream.responses.endpoint(),
    ))
}

fn other_cluster(cluster: u64, endpoint: &str) -> Error {
    let text = format!("the member belongs to another cluster, {cluster:x}");
    Error::new(Failure::Unreachable(text), Effect::Read, endpoint)
}

/// Whether the cluster certainly has no member with this id.
async fn lacks_member(handle: Arc<StreamHandle>, id: u64) -> bool {
    let request = MemberListRequest::default();
    let listed = handle
        .channel
        .call(&rpc::MEMBER_LIST, &request, &handle.call);
    let listed = listed.await;
    listed.is_ok_and(|listed| listed.members.iter().all(|member| member.id != id))
}

/// Reads the cluster's revision and term with a linearizable read of a watched key, which the user
/// is allowed to read.
async fn read(handle: Arc<StreamHandle>, key: Bytes) -> Result<Header> {
    let request = RangeRequest {
        // A watch may begin at the empty key; a range may not.
        key: if key.is_empty() {
            Bytes::from_static(b"\0")
        } else {
            key
        },
        limit: 1,
        keys_only: true,
        ..Default::default()
    };
    let response = handle
        .channel
        .call(&rpc::RANGE, &request, &handle.call)
        .await?;
    Ok(response.header.into())
}
