//! The expected content of a member at every revision that is not compacted, and the comparison
//! with the member. Each revision must be the result of exactly one write. After a restart, the
//! checks find out which unanswered writes took effect.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error as _;

use keystead_proto::etcdserverpb::{
    HashKvRequest, HashKvResponse, LeaseLeasesRequest, LeaseTimeToLiveRequest, RangeRequest,
};
use keystead_tests::{Random, Unary};
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::load::Round;
use super::model::{Operation, State, Version};

/// The number of random old revisions that are read after each restart.
const OLD_READS: u64 = 4;

/// The expected state of a member.
pub struct History {
    /// The content after each revision since the last compaction.
    states: BTreeMap<i64, State>,
    leases: BTreeSet<i64>,
    /// The compacted revision, or -1.
    compacted: i64,
    /// The member's hash before the last restart.
    hash: Option<HashKvResponse>,
    /// The number of acknowledged writes that the member still had after a restart.
    pub acknowledged: u64,
    /// The number of hashes that were the same before and after a restart.
    pub hashes_compared: u64,
}

/// The behaviour of a member with damaged files, if it gave no wrong response.
#[derive(Debug, PartialEq, Eq)]
pub enum Finding {
    /// All responses were correct.
    Harmless,
    /// The member refused some requests with DATA_LOSS. All responses were correct.
    Reported,
}

/// Why the check of a damaged member has no finding.
pub enum Failure {
    /// A response was wrong.
    Wrong(String),
    /// A request got no response.
    Disconnected(String),
}

impl Default for History {
    /// The history of a new member.
    fn default() -> Self {
        History {
            states: BTreeMap::from([(1, State::default())]),
            leases: BTreeSet::new(),
            compacted: -1,
            hash: None,
            acknowledged: 0,
            hashes_compared: 0,
        }
    }
}

impl History {
    /// The existing leases.
    pub fn leases(&self) -> &BTreeSet<i64> {
        &self.leases
    }

    /// The newest revision.
    pub fn newest(&self) -> i64 {
        *self
            .states
            .last_key_value()
            .expect("there is always a state")
            .0
    }

    /// Checks a restarted member against the history and the responses of the last round, and adds
    /// the round to the history.
    pub async fn check(&mut self, round: Round, channel: &Channel, random: &mut Random) {
        let (found, newest) = read(channel, 0).await.expect("a restarted member responds");
        self.add_revisions(&round, newest, channel).await;
        let expected = &self.states[&newest];
        assert!(
            *expected == found,
            "at revision {newest}:\n{}",
            expected.differences(&found)
        );
        self.check_leases(&round, channel).await;
        self.check_compaction(&round, channel).await;
        self.check_old_revisions(channel, random).await;
        self.check_hash(channel).await;
        self.acknowledged += round.acknowledged.len() as u64;
    }

    /// Finds the write of each new revision: an acknowledged one, else an unanswered one that
    /// explains the member's content.
    async fn add_revisions(&mut self, round: &Round, newest: i64, channel: &Channel) {
        let known = self.newest();
        for (operation, revision) in &round.acknowledged {
            assert!(
                *revision <= newest,
                "the member is at revision {newest}, but {revision} was acknowledged: {operation:?}"
            );
            assert!(
                *revision > known || operation.after(&self.states[&known], 0).is_none(),
                "revision {revision} was used again: {operation:?}"
            );
        }
        let mut unanswered = round.unanswered.clone();
        for revision in known + 1..=newest {
            let before = &self.states[&(revision - 1)];
            let acknowledged = round
                .acknowledged
                .iter()
                .filter(|(_, responded)| *responded == revision);
            let mut after = None;
            for (operation, _) in acknowledged {
                if let Some(next) = operation.after(after.as_ref().unwrap_or(before), revision) {
                    assert!(
                        after.is_none(),
                        "two writes got revision {revision}: {operation:?}"
                    );
                    after = Some(next);
                }
            }
            let after = match after {
                Some(after) => after,
                None => find_unanswered(&mut unanswered, before, revision, channel).await,
            };
            self.states.insert(revision, after);
        }
    }

    async fn check_leases(&mut self, round: &Round, channel: &Channel) {
        for (operation, _) in &round.acknowledged {
            operation.apply_to_leases(&mut self.leases);
        }
        let listed = LeaseLeasesRequest {}.send(channel.clone()).await;
        let listed = listed.expect("a restarted member responds").leases;
        let found: BTreeSet<i64> = listed.iter().map(|lease| lease.id).collect();
        // An unanswered grant or revocation may have taken effect; the member's list decides.
        for operation in &round.unanswered {
            if let Operation::Grant { lease } | Operation::Revoke { lease } = operation {
                match found.contains(lease) {
                    true => self.leases.insert(*lease),
                    false => self.leases.remove(lease),
                };
            }
        }
        assert_eq!(self.leases, found, "the member's leases");
    }

    /// The member must be compacted at least up to the last acknowledged compaction, and only to a
    /// revision that was requested.
    async fn check_compaction(&mut self, round: &Round, channel: &Channel) {
        let newest = self.newest();
        let hash = hash(channel, newest)
            .await
            .expect("the newest revision exists");
        let acknowledged = round.compactions.iter().filter(|(_, responded)| *responded);
        let least = acknowledged
            .map(|(at, _)| *at)
            .fold(self.compacted, i64::max);
        let was_requested = round
            .compactions
            .iter()
            .any(|(at, _)| *at == hash.compact_revision);
        let found = if hash.compact_revision <= 0 {
            -1
        } else {
            hash.compact_revision
        };
        assert!(
            found >= least && (was_requested || found == self.compacted),
            "the member is compacted to {found}, {least} was acknowledged, the requests were {:?}",
            round.compactions
        );
        self.compacted = found;
        self.states = self.states.split_off(&found.max(1));
        if found > 1 {
            let refused = read(channel, found - 1).await.map(drop);
            let code = refused.map_err(|status| status.code());
            assert_eq!(code, Err(Code::OutOfRange), "below the compaction");
        }
    }

    async fn check_old_revisions(&self, channel: &Channel, random: &mut Random) {
        for revision in self.old_revisions(random) {
            let (found, _) = read(channel, revision)
                .await
                .expect("the revision is not compacted");
            let expected = &self.states[&revision];
            assert!(
                *expected == found,
                "read at old revision {revision}:\n{}",
                expected.differences(&found)
            );
        }
    }

    /// The oldest revision and a few random ones.
    fn old_revisions(&self, random: &mut Random) -> Vec<i64> {
        let oldest = *self
            .states
            .first_key_value()
            .expect("there is always a state")
            .0;
        let span = (self.newest() - oldest + 1) as u64;
        let mut revisions = vec![oldest];
        revisions.extend((0..OLD_READS).map(|_| oldest + random.below(span) as i64));
        revisions
    }

    async fn check_hash(&mut self, channel: &Channel) {
        if let Some(before) = &self.hash
            && before.compact_revision == self.compacted
        {
            let again = hash(channel, before.hash_revision).await;
            let again = again.expect("the revision is not compacted");
            assert_eq!(
                again.hash, before.hash,
                "HashKV at revision {}",
                before.hash_revision
            );
            self.hashes_compared += 1;
        }
        let now = hash(channel, self.newest()).await;
        let mut now = now.expect("the newest revision exists");
        now.compact_revision = self.compacted;
        self.hash = Some(now);
    }

    /// Reads everything from a member whose files may be damaged. It must respond correctly or with
    /// DATA_LOSS.
    ///
    /// # Errors
    /// A description of the first wrong response.
    pub async fn check_damaged(
        &self,
        channel: &Channel,
        random: &mut Random,
    ) -> Result<Finding, Failure> {
        let mut finding = Finding::Harmless;
        let mut revisions = self.old_revisions(random);
        revisions.push(self.newest());
        for revision in revisions {
            let expected = &self.states[&revision];
            let response = read(channel, revision).await;
            let Some((found, newest)) = unless_lost(response)? else {
                finding = Finding::Reported;
                self.check_single_keys(expected, revision, channel).await?;
                continue;
            };
            if newest != self.newest() {
                return Err(Failure::Wrong(format!(
                    "revision {newest}, not {}",
                    self.newest()
                )));
            }
            if *expected != found {
                return Err(Failure::Wrong(format!(
                    "at revision {revision}:\n{}",
                    expected.differences(&found)
                )));
            }
        }
        if let Some(before) = &self.hash {
            match unless_lost(hash(channel, before.hash_revision).await)? {
                None => finding = Finding::Reported,
                Some(again) if again.hash == before.hash => {}
                Some(again) => return Err(Failure::Wrong(format!("the hash is {again:?}"))),
            }
        }
        self.check_damaged_leases(channel).await?;
        Ok(finding)
    }

    async fn check_single_keys(
        &self,
        expected: &State,
        revision: i64,
        channel: &Channel,
    ) -> Result<(), Failure> {
        for (key, version) in &expected.keys {
            let single = RangeRequest {
                key: key.clone().into(),
                revision,
                ..Default::default()
            };
            let Some(response) = unless_lost(single.send(channel.clone()).await)? else {
                continue;
            };
            let found = response.kvs.first().map(version_of);
            if found.as_ref() != Some(version) {
                return Err(Failure::Wrong(format!(
                    "{key} at revision {revision}: {found:?}, not {version:?}"
                )));
            }
        }
        Ok(())
    }

    async fn check_damaged_leases(&self, channel: &Channel) -> Result<(), Failure> {
        let newest = &self.states[&self.newest()];
        for &lease in &self.leases {
            let request = LeaseTimeToLiveRequest {
                id: lease,
                keys: true,
            };
            let Some(response) = unless_lost(request.send(channel.clone()).await)? else {
                continue;
            };
            let attached = newest.keys.iter().filter(|(_, key)| key.lease == lease);
            let expected: BTreeSet<_> = attached.map(|(key, _)| key.clone().into_bytes()).collect();
            let found: BTreeSet<_> = response.keys.iter().map(|key| key.to_vec()).collect();
            if response.granted_ttl != super::model::TTL_SECS || expected != found {
                return Err(Failure::Wrong(format!("lease {lease}: {response:?}")));
            }
        }
        Ok(())
    }
}

/// Removes the unanswered write that explains the member's content at a revision, and returns that
/// content.
async fn find_unanswered(
    unanswered: &mut Vec<Operation>,
    before: &State,
    revision: i64,
    channel: &Channel,
) -> State {
    let (found, _) = read(channel, revision)
        .await
        .unwrap_or_else(|status| panic!("reading the new revision {revision} fails: {status}"));
    let writer = unanswered
        .iter()
        .position(|operation| operation.after(before, revision).as_ref() == Some(&found));
    let Some(writer) = writer else {
        panic!(
            "no write explains revision {revision}:\n{}unanswered writes: {:?}",
            before.differences(&found),
            unanswered
        );
    };
    unanswered.swap_remove(writer);
    found
}

/// Returns all keys at a revision (0: the newest), and the newest revision.
async fn read(channel: &Channel, revision: i64) -> Result<(State, i64), Status> {
    let all = RangeRequest {
        key: "k/".into(),
        range_end: "k0".into(),
        revision,
        ..Default::default()
    };
    let response = all.send(channel.clone()).await?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let keys = response
        .kvs
        .iter()
        .map(|kv| (text(&kv.key), version_of(kv)))
        .collect();
    let newest = response
        .header
        .expect("every response has a header")
        .revision;
    Ok((State { keys }, newest))
}

fn version_of(kv: &keystead_proto::mvccpb::KeyValue) -> Version {
    Version {
        value: String::from_utf8_lossy(&kv.value).into(),
        lease: kv.lease,
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
    }
}

async fn hash(channel: &Channel, revision: i64) -> Result<HashKvResponse, Status> {
    HashKvRequest { revision }.send(channel.clone()).await
}

/// Returns `None` if the member refused with DATA_LOSS, and an error for any other refusal.
fn unless_lost<T>(response: Result<T, Status>) -> Result<Option<T>, Failure> {
    match response {
        Ok(response) => Ok(Some(response)),
        Err(status) if status.code() == Code::DataLoss => Ok(None),
        // Only an error of the transport has a source.
        Err(status) if status.source().is_some() => Err(Failure::Disconnected(status.to_string())),
        Err(status) => Err(Failure::Wrong(format!(
            "refused with another error: {status}"
        ))),
    }
}
