//! Finds out whether renewals go through `etcd grpc-proxy`, which needs another schedule for them.
//!
//! Response times cannot distinguish that proxy from a busy member. But it returns a member list of
//! its own, which lacks the header that a member would send.

use std::sync::{Arc, OnceLock};

use keystead_proto::etcdserverpb::MemberListResponse;
use tokio::time::timeout;

use super::stream::Receiver;
use crate::engine::channel::policy::Id;
use crate::engine::channel::policy::timing::PROBE_TIMEOUT;
use crate::engine::channel::{Channel, frame, rpc};

/// What is known about the server of a keepalive stream and its successors.
#[derive(Default)]
pub(crate) struct ProxyCheck {
    /// The connection whose server was asked last.
    asked: Option<Id>,
    /// Whether that server is the proxy. It stays empty if the call fails.
    result: Arc<OnceLock<bool>>,
}

impl ProxyCheck {
    pub(crate) fn is_etcd_proxy(&self) -> bool {
        self.result.get() == Some(&true)
    }

    /// Asks the server of a stream that has responded, in the background and once per connection.
    /// After it has met a member, it asks no more, because members have no CPU to spare in a failover.
    pub(crate) fn update<A>(&mut self, channel: &Channel, stream: &Receiver<A>) {
        let connection = stream.connection();
        let has_met_member = self.result.get() == Some(&false);
        if has_met_member || self.asked == Some(connection.id) {
            return;
        }
        (self.asked, self.result) = (Some(connection.id), Arc::default());

        let (caller, connection) = (channel.clone(), connection.clone());
        let result = self.result.clone();
        channel.balancer.tasks.spawn(async move {
            let call = caller.ask(&connection, rpc::MEMBER_LIST.path);
            if let Ok(Ok(response)) = timeout(PROBE_TIMEOUT, call).await
                && let Ok(list) = frame::decode::<MemberListResponse>(response)
            {
                result.get_or_init(|| list.header.is_none());
            }
        });
    }
}
