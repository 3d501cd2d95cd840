//! Runs a read within the memory budget for responses.
//!
//! The size of a response is not known before it is read. So a first attempt gets memory for a
//! typical response. If that is too little, the attempt measures the rest without reading values,
//! and the next one waits for that much. A read never waits for memory while it holds some, or a
//! reader thread.

use std::sync::Arc;

use keystead_mvcc::without_waiting;
use keystead_state::{Refusal, ResponseBudget};

use crate::budget::{Budget, SMALL_RESPONSE_BYTES, Share};
use crate::member::local_member::LocalMember;
use crate::threads::readers::ReaderPermit;

/// The first attempts of all reader threads together take at most half of the memory for responses.
const FIRST_ATTEMPTS: usize = 64;
/// Pages of a list are smaller than this.
const USUAL_MAX_BYTES: usize = 16 << 20;

/// A read that may run several times. It must have no other effect than its result.
pub(super) trait StoreRead<T>:
    Fn(&LocalMember, &mut ResponseBudget) -> Result<T, Refusal> + Send + Sync + 'static
{
}

impl<T, F> StoreRead<T> for F where
    F: Fn(&LocalMember, &mut ResponseBudget) -> Result<T, Refusal> + Send + Sync + 'static
{
}

/// A result, and the memory for it unless it is small.
pub(super) type Counted<T> = (T, Option<Share>);

/// A read on its way to a reader thread.
pub(super) struct BudgetedRead<T> {
    member: Arc<LocalMember>,
    read: Arc<dyn StoreRead<T>>,
    copies: usize,
    /// What the next attempt needs. None before the first one.
    needed_bytes: Option<usize>,
}

/// The thread and the memory for one attempt.
pub(super) struct Attempt {
    permit: ReaderPermit,
    memory: Option<Share>,
    allowed_bytes: usize,
}

/// Runs `read` on this thread. None if it would have to wait for the disk or for memory. `copies`
/// says how often its response is in memory before it is sent.
pub(super) fn at_once<T>(
    member: &LocalMember,
    copies: usize,
    read: &impl StoreRead<T>,
) -> Option<Result<Counted<T>, Refusal>> {
    let mut response_budget = ResponseBudget::new(usual_bytes(&member.budget, copies));
    let result = without_waiting(|| read(member, &mut response_budget))?;
    let memory = match response_budget.needed_bytes() {
        _ if response_budget.is_exceeded() => return None,
        0..=SMALL_RESPONSE_BYTES => None,
        bytes => Some(member.budget.responses.try_take(copies * bytes)?),
    };
    Some(result.map(|result| (result, memory)))
}

fn usual_bytes(budget: &Budget, copies: usize) -> usize {
    let bytes = budget.responses.limit_bytes() / FIRST_ATTEMPTS / copies;
    bytes.clamp(SMALL_RESPONSE_BYTES, USUAL_MAX_BYTES)
}

impl<T: Send + 'static> BudgetedRead<T> {
    /// `copies` is as for [`at_once`].
    pub(super) fn new(member: Arc<LocalMember>, copies: usize, read: impl StoreRead<T>) -> Self {
        Self {
            member,
            read: Arc::new(read),
            copies,
            needed_bytes: None,
        }
    }

    /// Makes attempts until one has had enough memory.
    pub(super) async fn finish(mut self) -> Result<Counted<T>, Refusal> {
        loop {
            let attempt = self.next_attempt().await?;
            if let Some(counted) = self.run(attempt).await? {
                return Ok(counted);
            }
        }
    }

    /// Waits for memory and for a thread. A first attempt does not wait for memory: the response
    /// may be small.
    ///
    /// # Errors
    /// [`Refusal::TooManyRequests`].
    pub(super) async fn next_attempt(&self) -> Result<Attempt, Refusal> {
        let LocalMember {
            budget, readers, ..
        } = &*self.member;
        let Some(allowed_bytes) = self.needed_bytes else {
            let (permit, usual) = (readers.acquire().await, usual_bytes(budget, self.copies));
            let memory = budget.responses.try_take(self.copies * usual);
            return Ok(Attempt {
                permit,
                allowed_bytes: memory.as_ref().map_or(SMALL_RESPONSE_BYTES, |_| usual),
                memory,
            });
        };
        let _place = budget.place_for_large(0)?;
        let memory = Some(budget.responses.take(self.copies * allowed_bytes).await);
        Ok(Attempt {
            permit: readers.acquire().await,
            memory,
            allowed_bytes,
        })
    }

    /// Makes one attempt. None if the response needs more memory than it had.
    ///
    /// # Errors
    /// Those of the read. [`Refusal::ResponseTooLarge`] only if the response can never fit.
    pub(super) async fn run(&mut self, attempt: Attempt) -> Result<Option<Counted<T>>, Refusal> {
        let (member, read, copies) = (self.member.clone(), self.read.clone(), self.copies);
        let limit_bytes = member.budget.largest_response_bytes(copies);
        let (mut memory, allowed_bytes) = (attempt.memory, attempt.allowed_bytes);
        // The thread keeps the memory, because it goes on if the client leaves.
        let reading = attempt.permit.run(move || {
            let mut response_budget =
                ResponseBudget::new(allowed_bytes).measuring_up_to(limit_bytes);
            let result = read(&member, &mut response_budget)?;
            if let Some(memory) = &mut memory {
                memory.resize(copies * response_budget.needed_bytes());
            }
            Ok((result, memory))
        });
        match reading.await? {
            Err(Refusal::ResponseTooLarge { needed_bytes, .. }) if needed_bytes > limit_bytes => {
                self.member.budget.responses.count_refusal();
                Err(Refusal::ResponseTooLarge {
                    needed_bytes,
                    limit_bytes,
                })
            }
            Err(Refusal::ResponseTooLarge { needed_bytes, .. }) => {
                // The range may grow meanwhile, and a sorted read can tell only that it needs more.
                let next_bytes = (needed_bytes + needed_bytes / 16).max(2 * allowed_bytes);
                self.needed_bytes = Some(next_bytes.min(limit_bytes));
                Ok(None)
            }
            counted => counted.map(Some),
        }
    }
}
