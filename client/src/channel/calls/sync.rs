//! Updates the endpoints from the cluster's member list, periodically or on request. `balancer/`
//! describes how they replace the configured endpoints.

use std::time::Duration;

use keystead_proto::etcdserverpb::{MemberListRequest, MemberListResponse};
use tokio::task::AbortHandle;
use tokio::time::sleep;

use crate::channel::{Address, Channel, rpc};
use crate::error::{Kind, Result};
use crate::mutex::Mutex;
use crate::options::CallOptions;

/// The task for periodic updates. It starts with the first call, and ends when this value is
/// dropped or the client is closed.
pub(crate) struct MemberSync {
    interval: Duration,
    options: CallOptions,
    task: Mutex<Option<AbortHandle>>,
}

impl MemberSync {
    pub(crate) fn new(interval: Duration, options: CallOptions) -> MemberSync {
        MemberSync {
            interval,
            options,
            task: Mutex::new(None),
        }
    }

    /// Starts the task if it is not running.
    pub(crate) fn start(&self, channel: &Channel) {
        let mut task = self.task.lock();
        if task.is_some() {
            return;
        }
        let (interval, options) = (self.interval, self.options);
        let tasks = channel.tasks();
        // Without `member_sync`, because the task would otherwise keep itself alive.
        let channel = Channel {
            member_sync: None,
            is_for_waiting_thread: false,
            ..channel.clone()
        };
        let running = tasks.spawn(async move {
            let mut was_failing = false;
            while !channel.balancer.is_closed() {
                let failure = sync(&channel, &options).await.err();
                let failure = failure.filter(|error| error.kind != Kind::Closed);
                if let Some(error) = failure.as_ref().filter(|_| !was_failing) {
                    tracing::warn!(%error, "could not update the endpoints from the member list; retrying");
                }
                was_failing = failure.is_some();
                sleep(interval).await;
            }
        });
        *task = Some(running.abort_handle());
    }
}

impl Drop for MemberSync {
    fn drop(&mut self) {
        if let Some(task) = self.task.get_mut() {
            task.abort();
        }
    }
}

/// Reads the member list and uses the members' client URLs for later connections. A list without
/// valid URLs changes nothing.
///
/// # Errors
/// See [`Channel::call`].
pub(crate) async fn sync(channel: &Channel, options: &CallOptions) -> Result<()> {
    let request = MemberListRequest { linearizable: true };
    let response = channel.call(&rpc::MEMBER_LIST, &request, options);
    channel
        .balancer
        .set_members(client_addresses(Box::pin(response).await?));
    Ok(())
}

/// The client URLs of started voting members. Learners do not serve clients.
fn client_addresses(members: MemberListResponse) -> Vec<Address> {
    let members = members.members.into_iter();
    let serving = members.filter(|member| !member.name.is_empty() && !member.is_learner);
    serving
        .flat_map(|member| member.client_urls)
        .filter_map(|url| Address::parse(&url).ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use keystead_proto::etcdserverpb::Member;

    #[test]
    fn only_started_voting_members_become_endpoints() {
        let member = |name: &str, is_learner, urls: &[&str]| Member {
            name: name.to_owned(),
            is_learner,
            client_urls: urls.iter().map(|&url| url.to_owned()).collect(),
            ..Default::default()
        };
        let members = MemberListResponse {
            members: vec![
                member(
                    "a",
                    false,
                    &["http://a:2379", "nonsense://a", "https://a:2380"],
                ),
                member("", false, &["http://unstarted:2379"]),
                member("c", true, &["http://learner:2379"]),
                member("d", false, &["unix:///run/d"]),
            ],
            ..Default::default()
        };
        let names: Vec<String> = client_addresses(members)
            .iter()
            .map(Address::to_string)
            .collect();
        assert_eq!(names, ["http://a:2379", "https://a:2380", "unix:///run/d"]);
    }
}
