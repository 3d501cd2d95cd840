//! Decides whether a package's default retention applies. The leader compacts the history of all
//! members, so the default of one new host must not act on a cluster that keeps its history.
//!
//! It applies if the member has created its cluster, or once another member is seen to discard that
//! history anyway. A marker records this, so a cluster still compacts after all its hosts were
//! replaced.

use std::time::Duration;

use keystead_storage::data_dir::Marker;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::member::local_member::LocalMember;

/// The pause between two inquiries doubles from the first value to the second. A member that joins
/// learns the result soon, and one whose cluster keeps its history asks rarely.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// How long a silent member delays an inquiry.
const RESPONSE_LIMIT: Duration = Duration::from_secs(5);

/// Returns once `retention` applies, which may be never.
pub(crate) async fn until_applicable(member: &LocalMember, retention: Duration) {
    // Leases expire on this thread, so it must not wait for a disk.
    let dir = member.config.data_dir.clone();
    if let Ok(Ok(true)) = spawn_blocking(move || Marker::Compacts.is_set(&dir)).await {
        return;
    }

    tracing::info!(
        "this member did not create its cluster, so it compacts only if another member does; \
         --auto-compaction-retention overrides this"
    );
    let mut pause = FIRST_PAUSE;
    let shortest = || {
        member
            .consensus
            .shortest_retention_of_others(RESPONSE_LIMIT)
    };
    while shortest().await.is_none_or(|it| it > retention) {
        sleep(pause).await;
        pause = MAX_PAUSE.min(pause * 2);
    }

    // Without the marker, the next start asks again.
    let dir = member.config.data_dir.clone();
    if let Ok(Err(error)) = spawn_blocking(move || Marker::Compacts.set(&dir)).await {
        tracing::warn!(%error, "could not record that the default retention applies");
    }
    tracing::info!(
        ?retention,
        "another member compacts, so the default retention applies"
    );
}
