//! Exactly-once transactions, which can be repeated safely after any failure. Each runs together
//! with a write to a slot: a key of this client that stores the number of the last transaction that
//! used it.
//!
//! ```text
//!   if slot < 7 then [ the user's transaction: if .. then [.., slot = 7+] else [.., slot = 7-] ]
//!               else [ read the slot ]     it has already run: the slot has its revision and branch
//! ```
//!
//! Only one transaction uses a slot at a time, and the numbers only increase. A late copy of a
//! request finds a higher number or no slot, and changes nothing. The slots are attached to a
//! lease, so they are deleted after the client has gone.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Mutex as AsyncMutex, OwnedSemaphorePermit};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Code;

use crate::client::Client;
use crate::engine::session::shared::Purpose;
use crate::engine::session::slots::SlotKey;
use crate::engine::session::task::SessionHandle;
use crate::kv::put::{Put, PutResult};
use crate::kv::range::Range;
use crate::txn::compare::{Compare, Relation};
use crate::txn::{Op, OpResult, Txn, TxnResult};
use crate::types::backoff::ATTEMPTS;
use crate::types::deadline;
use crate::types::error::{Error, Kind, Outcome, Result};
use crate::types::header::Header;
use crate::types::key_range::KeyRange;

/// The most operations in a list. etcd allows 128 by default; the transaction is nested in another
/// one, and the slot needs a write.
const MAX_OPS: usize = 126;
/// How long the slots remain after the client has gone. If the client is disconnected for longer,
/// it can no longer determine whether an interrupted transaction ran.
const SLOTS_TTL: Duration = Duration::from_secs(60);
/// The minimum time limit for an attempt, unless the deadline is sooner. Repeating is safe, but it
/// has a cost.
const MIN_ATTEMPT: Duration = Duration::from_secs(1);
/// A transaction that runs exactly once, even if it is sent several times: see [`Client::once`].
#[must_use = "the transaction does nothing until `run` is awaited"]
pub struct Once {
    client: Client,
    txn: Txn,
    /// Locked during a run, so that there is only one at a time.
    state: AsyncMutex<OnceState>,
}

debug_fields!(Once, |it| client: it.client);

/// The response to a [`Once`].
#[derive(Clone, Debug, Default, PartialEq)]
#[expect(clippy::exhaustive_structs)]
pub struct OnceResult {
    /// The response header. Its revision is that of the transaction, even if the original response
    /// was lost.
    pub header: Header,
    /// All conditions held, so `then` ran.
    pub succeeded: bool,
    /// The results of the operations that ran, in their order. `None` when the original response
    /// was lost, except for puts without `prev_kv`, whose results are known. Reads can be repeated
    /// at the revision in `header`.
    pub results: Option<Vec<OpResult>>,
}

#[derive(Default)]
struct OnceState {
    slot: Option<Slot>,
    /// The transaction may have run, or may still run.
    may_have_run: bool,
    /// The final result: either the transaction has run, or it can never be known whether it has.
    end: Option<Result<OnceResult>>,
}

/// What the slot shows about the transaction.
enum SlotState {
    Ran(OnceResult),
    /// The slot does not exist any more.
    Gone,
}

impl Once {
    /// Runs the transaction and retries it until its result is known or the deadline passes. After
    /// an error it may be called again. Once the transaction has run, every call returns the same
    /// result. The future can be dropped safely.
    ///
    /// # Errors
    /// If `retryable` is set, call again, whatever the outcome is. `LeaseNotFound` with the outcome
    /// `Unknown` is final: the slot was lost after a minute without a connection, or because its
    /// lease was revoked. It can never be known whether the transaction ran, and it will not run
    /// any more. See [`Client::txn`] for the rest; a list may have at most 126 operations.
    pub async fn run(&self) -> Result<OnceResult> {
        let lengths = [
            self.txn.when.len(),
            self.txn.then.len(),
            self.txn.otherwise.len(),
        ];
        if lengths.into_iter().any(|length| length > MAX_OPS) {
            let message = format!(
                "a transaction that runs once may have at most {MAX_OPS} operations in a list"
            );
            return Err(Error::invalid(message));
        }
        let deadline = deadline::after(self.client.call_options().deadline);
        let state = &mut *self.state.lock().await;
        if let Some(end) = &state.end {
            return end.clone();
        }
        let mut last = None;
        let end = match timeout_at(deadline, self.attempts(state, deadline, &mut last)).await {
            Ok(end) => end,
            Err(_) => Err(last.unwrap_or_else(|| self.client.channel().timeout_error())),
        };
        if state.end.is_some() {
            state.slot = None;
        }
        end.map_err(|error| match state.may_have_run && state.end.is_none() {
            true => Error {
                outcome: Outcome::Unknown,
                retryable: true,
                ..error
            },
            false => error,
        })
    }

    async fn attempts(
        &self,
        state: &mut OnceState,
        deadline: Instant,
        last: &mut Option<Error>,
    ) -> Result<OnceResult> {
        let mut failures = 0;
        loop {
            let slot = match &state.slot {
                Some(slot) => slot,
                None => state.slot.insert(Slot::take(&self.client, last).await?),
            };
            let left = deadline.saturating_duration_since(Instant::now());
            let limit = (left / 3).max(MIN_ATTEMPT).min(left);
            let client = self.client.with_deadline(limit);
            // Set before sending, because this future may be dropped at any await.
            let may_have_run = std::mem::replace(&mut state.may_have_run, true);
            let error = match client.txn(slot.key.guard(&self.txn)).await {
                Ok(response) => match self.read(response)? {
                    SlotState::Ran(result) => {
                        state.end = Some(Ok(result.clone()));
                        return Ok(result);
                    }
                    SlotState::Gone if may_have_run => {
                        self.client.sessions().retire(&slot.session);
                        state.end = Some(Err(result_lost()));
                        return Err(result_lost());
                    }
                    // The transaction did not run and cannot run with this slot any more, so use
                    // another slot.
                    SlotState::Gone => {
                        self.client.sessions().retire(&slot.session);
                        state.may_have_run = false;
                        state.slot = None;
                        continue;
                    }
                },
                Err(error) => error,
            };
            let unknown = error.outcome == Outcome::Unknown;
            state.may_have_run = may_have_run || unknown;
            if !unknown && !error.retryable {
                return Err(error);
            }
            *last = Some(error);
            if failpoint!(RetryInNewSlot) {
                state.slot = None;
            }
            failures += 1;
            sleep(ATTEMPTS.after(failures)).await;
        }
    }

    /// # Errors
    /// The response does not match the request.
    fn read(&self, response: TxnResult) -> Result<SlotState> {
        let only = response.results.into_iter().next();
        match only {
            Some(OpResult::Txn(mut nested)) if response.succeeded => {
                // The last result is that of the write to the slot.
                nested.results.pop();
                Ok(SlotState::Ran(OnceResult {
                    header: response.header,
                    succeeded: nested.succeeded,
                    results: Some(nested.results),
                }))
            }
            Some(OpResult::Range(slot)) if !response.succeeded => {
                let Some(kv) = slot.kvs.first() else {
                    return Ok(SlotState::Gone);
                };
                let succeeded = kv.value.ends_with(b"+");
                let header = Header {
                    revision: kv.mod_revision,
                    ..response.header
                };
                Ok(SlotState::Ran(OnceResult {
                    header,
                    succeeded,
                    results: self.txn.known_results(succeeded, kv.mod_revision),
                }))
            }
            _ => Err(Error::invalid_response(
                "the response does not match the exactly-once transaction",
            )),
        }
    }
}

impl Txn {
    /// The results of a run at `revision` that are known without its response: those of puts
    /// without `prev_kv`.
    fn known_results(&self, succeeded: bool, revision: i64) -> Option<Vec<OpResult>> {
        let ran = if succeeded {
            &self.then
        } else {
            &self.otherwise
        };
        let known_result = |op: &Op| match op {
            Op::Put(put) if !put.prev_kv => Some(OpResult::Put(PutResult {
                header: Header {
                    revision,
                    ..Header::default()
                },
                prev_kv: None,
            })),
            Op::Put(_) | Op::Range(_) | Op::Delete(_) | Op::Txn(_) => None,
        };
        ran.iter().map(known_result).collect()
    }
}

fn no_free_slot() -> Error {
    let message = "too many exactly-once transactions were running until the deadline";
    Error {
        retryable: true,
        ..Error::local(Kind::DeadlineExceeded, Code::DeadlineExceeded, message)
    }
}

fn result_lost() -> Error {
    let message =
        "the slot's lease was lost, so it cannot be determined whether the transaction ran";
    Error {
        outcome: Outcome::Unknown,
        ..Error::local(Kind::LeaseNotFound, Code::NotFound, message)
    }
}

/// A slot reserved for one transaction until it is dropped.
struct Slot {
    session: Arc<SessionHandle>,
    key: SlotKey,
    _permit: OwnedSemaphorePermit,
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.session.slots().release(self.key);
    }
}

impl Slot {
    /// Sets `obstacle` while it waits for other transactions.
    ///
    /// # Errors
    /// The session could not be started, or the key could not be created. The transaction was not
    /// sent.
    async fn take(client: &Client, obstacle: &mut Option<Error>) -> Result<Slot> {
        let (channel, call) = (client.channel(), client.call_options());
        let mut slot = loop {
            channel.admit()?;
            let purpose = Purpose::Slots(client.keys().key(Bytes::new()));
            let session = client
                .sessions()
                .shared(channel, call, SLOTS_TTL, purpose.clone())
                .await?;
            *obstacle = Some(no_free_slot());
            let (key, _permit) = session.slots().reserve().await;
            *obstacle = None;

            let slot = Slot {
                session,
                key,
                _permit,
            };
            // The session may have ended during the wait.
            if client.sessions().shares(&slot.session, SLOTS_TTL, purpose) {
                break slot;
            }
        };
        if !slot.key.exists {
            slot.create_key(client).await?;
            slot.key.exists = true;
        }
        Ok(slot)
    }

    /// Creates the key unless it exists, so it is safe to repeat.
    async fn create_key(&self, client: &Client) -> Result<()> {
        let put = Put {
            lease: self.key.lease,
            ..Put::new(self.key.name(), digits(0))
        };
        let create = Txn::when([Compare::missing(self.key.name())]).then([Op::Put(put)]);
        let mut failures = 0;
        loop {
            match client.txn(create.clone()).await {
                Ok(_) => return Ok(()),
                Err(error) if error.outcome == Outcome::Unknown => failures += 1,
                Err(error) => {
                    if error.kind == Kind::LeaseNotFound {
                        client.sessions().retire(&self.session);
                    }
                    return Err(error);
                }
            }
            sleep(ATTEMPTS.after(failures)).await;
        }
    }
}

impl SlotKey {
    /// Wraps `txn` so that it runs only if it has not run before.
    fn guard(&self, txn: &Txn) -> Txn {
        let key = self.name();
        let mut nested = txn.clone();
        for (ops, marker) in [(&mut nested.then, "+"), (&mut nested.otherwise, "-")] {
            if marker == "-" && failpoint!(SlotInOneBranch) {
                continue;
            }
            ops.push(Op::Put(Put {
                ignore_lease: true,
                ..Put::new(key.clone(), digits(self.number) + marker)
            }));
        }
        // If the slot does not exist, this compare fails, because etcd never matches the value of a
        // missing key.
        let before = Compare::value(key.clone(), Relation::Less, digits(self.number));
        Txn::when([before])
            .then([Op::Txn(nested)])
            .otherwise([Op::Range(Range::new(KeyRange::key(key)))])
    }
}

/// Formats a number so that the byte order of the texts is the order of the numbers.
fn digits(number: u64) -> String {
    format!("{number:016x}")
}

impl Client {
    /// Returns a transaction that runs exactly once. An ordinary transaction whose response is lost
    /// fails with the outcome `Unknown` and is not repeated. This one is repeated until its result
    /// is known.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// # use keystead_client::{Op, Put, Txn};
    /// let payment = Txn::when([]).then([Op::Put(Put::new("payments", "a cent"))]);
    /// let payment = client.once(payment);
    /// let paid = loop {
    ///     match payment.run().await {
    ///         Err(error) if error.retryable => println!("no result yet: {error}"),
    ///         paid => break paid?,
    ///     }
    /// };
    /// println!("paid at revision {}", paid.header.revision);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The price is a nested transaction and a write to a small key `__once/..` in the client's
    /// namespace. There are at most 64 such keys, so 64 transactions can run at a time, and others
    /// wait. The keys are attached to a lease of one minute that is renewed while in use. They are
    /// valid only for this client: to recognise a transaction after a restart, also write a key of
    /// your own in it.
    pub fn once(&self, txn: Txn) -> Once {
        Once {
            client: self.clone(),
            txn,
            state: AsyncMutex::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_value_sorts_between_its_number_and_the_next() {
        for number in [0, 9, 15, 16, 255, u64::MAX - 1] {
            for marker in ["+", "-"] {
                let ran = digits(number) + marker;
                assert!(ran > digits(number) && ran < digits(number + 1));
            }
        }
    }

    #[test]
    fn only_results_of_puts_without_prev_kv_are_known_without_a_response() {
        let plain = || Op::Put(Put::new("k", "v"));
        let asking = Op::Put(Put {
            prev_kv: true,
            ..Put::new("k", "v")
        });
        let txn = Txn::when([]).then([plain(), plain()]).otherwise([asking]);
        let known = txn.known_results(true, 7).expect("the results are known");
        assert_eq!(known.len(), 2);
        assert!(
            known
                .iter()
                .all(|result| matches!(result, OpResult::Put(put) if put.header.revision == 7))
        );
        assert_eq!(txn.known_results(false, 7), None);
    }
}
