//! Renews leases and reads their remaining time for clients of any member, by asking the leader.

use std::sync::Arc;
use std::time::Duration;

use keystead_raft::{Consensus, Urgency};
use keystead_state::Refusal;
use tokio::time::Instant;

use super::leader_request;
use super::leader_search::LeaderSearch;
use crate::lease::{Lessor, Remaining, Renewal};

/// How long to wait before asking again when the leader or this member has yet to apply a change of the
/// lease.
const LEADER_INTERVAL: Duration = Duration::from_millis(100);

/// Asks the leader about leases. If this member leads, it asks the member's own lessor.
#[derive(Clone)]
pub struct Renewals {
    consensus: Consensus,
    lessor: Arc<Lessor>,
    limit: Duration,
    search: Arc<LeaderSearch>,
}

impl Renewals {
    /// Creates a client of the leader. `limit` bounds the search for a leader, and the wait for its
    /// response. A request ends sooner if the leader is silent or replaced, so a shorter timeout
    /// would only discard slow responses.
    pub fn new(consensus: Consensus, lessor: Arc<Lessor>, limit: Duration) -> Self {
        Self {
            consensus,
            lessor,
            limit,
            search: Arc::default(),
        }
    }

    /// Renews a lease for its whole TTL.
    ///
    /// # Errors
    /// [`Refusal::NoLeader`] when no leader responded in time. The lease may have been renewed.
    pub async fn renew(&self, id: i64, urgency: Urgency) -> Result<Renewal, Refusal> {
        let deadline = Instant::now() + self.limit;
        let attempt = || self.try_to_renew(id, urgency);
        match attempt().await {
            Ok(renewal) => Ok(renewal),
            Err(_) => Box::pin(self.search.retry(deadline, attempt)).await,
        }
    }

    async fn try_to_renew(&self, id: i64, urgency: Urgency) -> Result<Renewal, Refusal> {
        match self.lessor.renew(id).await {
            // Boxed, so that the leader's renewals do not pay for the size of this future.
            Renewal::NotLeading => Box::pin(self.renew_at_leader(id, urgency)).await,
            // This member may have been suspended and not know yet that another one leads and
            // keeps the lease.
            _ if !self.consensus.confirm_leadership().await => Err(Refusal::NoLeader),
            Renewal::Gone => self.renew_when_current(id).await,
            alive => Ok(alive),
        }
    }

    /// Returns the remaining time of a lease, or None if it does not exist.
    ///
    /// # Errors
    /// [`Refusal::NoLeader`] when there is no leader or it did not respond, and the errors of a
    /// read barrier.
    pub async fn remaining(&self, id: i64) -> Result<Option<Remaining>, Refusal> {
        let began = Instant::now();
        loop {
            if self.lessor.is_leading() {
                let found = self.lessor.remaining(id);
                if found.is_some() {
                    return Ok(found);
                }
                self.consensus.read_barrier().await?;
                return Ok(self.lessor.remaining(id));
            }
            let found = leader_request::remaining(&self.consensus, id, self.limit).await?;
            if found.is_some() || !self.knows(id) || began.elapsed() >= self.limit {
                return Ok(found);
            }
            tokio::time::sleep(LEADER_INTERVAL).await;
        }
    }

    /// Whether the lease exists in the state that this member has applied. If the leader does not
    /// know the lease, one of the two has yet to apply its grant or its end.
    fn knows(&self, id: i64) -> bool {
        self.lessor.remaining(id).is_some()
    }

    /// Asks the leader to renew. Fails if the leader does not know the lease but this member does,
    /// so that the caller tries again.
    async fn renew_at_leader(&self, id: i64, urgency: Urgency) -> Result<Renewal, Refusal> {
        let renewal = leader_request::renew(&self.consensus, id, urgency, self.limit).await?;
        if renewal == Renewal::Gone && self.knows(id) {
            return Err(Refusal::NoLeader);
        }
        Ok(renewal)
    }

    /// Renews as the leader, after this member has applied everything that any member may have
    /// confirmed to a client. The grant of the lease may be among that.
    async fn renew_when_current(&self, id: i64) -> Result<Renewal, Refusal> {
        self.consensus.read_barrier().await?;
        match self.lessor.renew(id).await {
            Renewal::NotLeading => Err(Refusal::NoLeader),
            renewal => Ok(renewal),
        }
    }
}
