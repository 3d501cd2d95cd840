//! Compares a standby with its source before a promotion.
//!
//! Equal hashes prove equal data. Different ones prove nothing, because a hash also depends on
//! compactions, and on which rows of earlier revision bumps a store has kept. In that case the keys
//! are compared one by one.

use std::time::Duration;

use keystead_client::Kind;
use keystead_client::relay::Relay;
use keystead_proto::etcdserverpb::RangeResponse;
use keystead_server::standby::StandbyError;
use keystead_state::Refusal;
use prost::Message as _;
use tokio::sync::Notify;

use crate::member::{Member, until};
use crate::problem::Problem;

/// How long each step of a comparison may take. For a hash, a cluster reads its whole history.
pub(crate) const LIMIT: Duration = Duration::from_secs(600);
/// The number of attempts. One fails if its revision is compacted meanwhile.
const ATTEMPTS: usize = 3;

/// Fails if the data differ. Returns a warning if they could not be compared. `can_read_keys` is
/// false for a demoted Keystead source, which rejects reads, so only the hashes are compared.
/// Notifies `progress` after each step.
pub(crate) async fn run(
    member: &Member,
    can_read_keys: bool,
    progress: &Notify,
) -> Result<Option<String>, Problem> {
    for _ in 0..ATTEMPTS {
        match attempt(member, can_read_keys, progress).await {
            Err(Problem::Unreachable(error)) if error.kind == Kind::Compacted => {}
            Err(Problem::Standby(StandbyError::Refused(Refusal::Compacted))) => {}
            compared => return compared.map(|()| None),
        }
    }
    let warning = "the data were not compared with the source's, because of frequent compactions";
    Ok(Some(warning.to_owned()))
}

async fn attempt(member: &Member, can_read_keys: bool, progress: &Notify) -> Result<(), Problem> {
    let (standby, client) = (&member.standby, member.source.client());
    let remote = client.with_deadline(LIMIT).hash(0).await?;
    progress.notify_one();
    // etcd 3.5 has the hashed revision only in the header.
    let revision = if remote.revision > 0 {
        remote.revision
    } else {
        remote.header.revision
    };
    // A compaction at revision 1 removes nothing, and a feed does not see it.
    let compacted = remote.compact_revision.max(1);
    until(|| standby.place().revision >= revision && standby.compacted().max(1) >= compacted).await;
    let local = standby.hash(revision).await?;
    if local.hash == remote.hash
        || (can_read_keys && has_same_keys(member, revision, progress).await?)
    {
        return Ok(());
    }
    Err(Problem::DataDiffer(revision))
}

async fn has_same_keys(member: &Member, revision: i64, progress: &Notify) -> Result<bool, Problem> {
    let mut first = None;
    loop {
        progress.notify_one();
        let local = member.standby.page(revision, first).await?;
        let path = "/etcdserverpb.KV/Range";
        // On a slow link, a page takes longer than the deadline of other calls.
        let relay = Relay::new(&member.source.client().with_deadline(LIMIT), None);
        let remote =
            RangeResponse::decode(relay.read(path, &local.request.encode_to_vec()).await?)?;
        if remote.kvs != local.kvs || local.next.is_none() {
            return Ok(remote.kvs == local.kvs);
        }
        first = local.next;
    }
}
