//! Maintenance of members, with one file for each operation. All operations except alarms and
//! downgrades concern only the connected member and work without a leader. To choose the member,
//! see `Client::at`.

pub(crate) mod alarms;
pub(crate) mod defragment;
pub(crate) mod downgrade;
pub(crate) mod hash;
pub(crate) mod move_leader;
pub(crate) mod snapshot;
pub(crate) mod status;

use crate::client::Client;
use crate::config::options::CallOptions;

/// Options for calls that a member can respond without a leader.
fn without_leader(client: &Client) -> CallOptions {
    CallOptions {
        requires_leader: false,
        ..client.call_options()
    }
}
