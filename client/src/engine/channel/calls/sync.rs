//! Updates the endpoints from the cluster's member list, periodically or on request. `balancer/`
//! describes how they replace the configured endpoints.

use std::sync::OnceLock;
use std::time::Duration;

use keystead_proto::etcdserverpb::{MemberListRequest, MemberListResponse};
use tokio::time::sleep;

use crate::config::options::CallOptions;
use crate::config::settings::Settings;
use crate::engine::channel::task::Task;
use crate::engine::channel::{Address, Channel, rpc};
use crate::types::error::{Kind, Result};

/// The task for periodic updates. It starts with the first call, and ends when this value is
/// dropped or the client is closed.
pub(crate) struct MemberSync {
    interval: Duration,
    options: CallOptions,
    task: OnceLock<Task>,
}

impl MemberSync {
    /// `None` if the settings ask for no updates.
    pub(crate) fn new(settings: &Settings) -> Option<MemberSync> {
        Some(MemberSync {
            interval: settings.sync_interval?,
            options: settings.call,
            task: OnceLock::new(),
        })
    }
}

impl Channel {
    pub(in crate::engine::channel) fn start_member_sync(&self) {
        let Some(sync) = &self.member_sync else {
            return;
        };
        sync.task.get_or_init(|| {
            // Without `member_sync`, because the task would otherwise keep itself alive.
            let channel = Channel::on(self.balancer.clone(), self.identity.clone());
            let updates = channel.sync_every(sync.interval, sync.options);
            Task(self.balancer.tasks.spawn(updates).abort_handle())
        });
    }

    async fn sync_every(self, interval: Duration, options: CallOptions) {
        let mut was_failing = false;
        while !self.balancer.is_closed() {
            let failure = self.sync(&options).await.err();
            let failure = failure.filter(|error| error.kind != Kind::Closed);
            if let Some(error) = failure.as_ref().filter(|_| !was_failing) {
                tracing::warn!(%error, "could not update the endpoints from the member list; retrying");
            }
            was_failing = failure.is_some();
            sleep(interval).await;
        }
    }

    /// Uses the members' client URLs for later connections, and returns the endpoints. A list
    /// without valid URLs changes nothing.
    ///
    /// # Errors
    /// See [`Channel::call`].
    pub(crate) async fn sync(&self, options: &CallOptions) -> Result<Vec<String>> {
        let request = MemberListRequest { linearizable: true };
        let members = self.call(&rpc::MEMBER_LIST, &request, options).await?;
        self.balancer.set_members(client_addresses(members));
        Ok(self.balancer.names())
    }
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
        let mut expected = vec!["http://a:2379", "https://a:2380"];
        if crate::platform::NO_UNIX_SOCKETS.is_none() {
            expected.push("unix:///run/d");
        }
        assert_eq!(names, expected);
    }
}
