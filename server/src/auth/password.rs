//! Hashes and verifies passwords with bcrypt. Each operation deliberately takes tens of
//! milliseconds of CPU time, so only a few run at a time, on threads of their own. Many logins at
//! once must not slow down the other calls.
//!
//! Users take turns, so that the clients with one outdated password do not keep all others from
//! logging in.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::{iter, thread};

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use super::verified::VerifiedPasswords;

/// The lowest cost of bcrypt.
pub const MIN_BCRYPT_COST: u32 = 4;
/// The highest cost of bcrypt.
pub const MAX_BCRYPT_COST: u32 = 31;
/// The default cost, as in etcd: about 50 ms per password.
pub const DEFAULT_BCRYPT_COST: u32 = 10;

/// The longest password that bcrypt accepts.
const MAX_BYTES: usize = 72;

/// The most logins that may wait. At the default cost this is half a minute of work for one core,
/// which is longer than clients wait.
const MAX_WAITING: usize = 1024;

/// Hashes and verifies passwords. A member has one instance.
pub(crate) struct Passwords {
    cost: u32,
    queue: Arc<Mutex<Queue>>,
    verified: Arc<VerifiedPasswords>,
}

struct Queue {
    /// In the order of their turns. None is empty.
    lanes: VecDeque<Lane>,
    /// How many more workers may start.
    free_workers: usize,
}

/// The waiting jobs of one user.
struct Lane {
    /// The user's stored hash; empty for new passwords.
    hash: Vec<u8>,
    jobs: VecDeque<Job>,
}

struct Job {
    /// Dead once the call is dropped.
    caller: Weak<()>,
    work: Box<dyn FnOnce() + Send>,
}

/// Why a password was neither hashed nor verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PasswordError {
    /// The password is longer than bcrypt accepts.
    TooLong,
    /// Too many other operations are waiting.
    Busy,
}

impl Passwords {
    /// Creates an instance with a cost from [`MIN_BCRYPT_COST`] to [`MAX_BCRYPT_COST`].
    pub(crate) fn new(cost: u32) -> Self {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        Self {
            cost,
            queue: Arc::new(Mutex::new(Queue {
                lanes: VecDeque::new(),
                free_workers: cores.div_ceil(2),
            })),
            verified: Arc::new(VerifiedPasswords::new()),
        }
    }

    /// Returns the hash of a password in etcd's format.
    pub(crate) async fn hash(&self, password: String) -> Result<String, PasswordError> {
        if password.len() > MAX_BYTES {
            return Err(PasswordError::TooLong);
        }
        let cost = self.cost;
        let hashed = self.run(Vec::new(), move || bcrypt::hash_with_result(password, cost));
        let parts = hashed
            .await?
            .expect("the cost is one of bcrypt's, and the system has random numbers");
        Ok(parts.format_for_version(bcrypt::Version::TwoA))
    }

    /// Returns true if the hash belongs to this password. Returns false for an invalid hash.
    ///
    /// A remembered password also waits for a worker. Otherwise the lack of a quick response would
    /// reveal a wrong guess, which its sender could cancel before it costs a comparison.
    pub(crate) async fn verify(
        &self,
        password: String,
        hash: Vec<u8>,
    ) -> Result<bool, PasswordError> {
        let verified = self.verified.clone();
        self.run(hash.clone(), move || {
            let hash = str::from_utf8(&hash).unwrap_or_default();
            let compare = || bcrypt::verify(&password, hash).unwrap_or(false);
            verified.verify(&password, hash, compare)
        })
        .await
    }

    /// Runs `work` on a thread when there is a free worker. A call that is dropped while it waits
    /// costs nothing. Once the work has started, it keeps its worker until it is done, so
    /// that cancelled calls cannot start any number of threads.
    async fn run<T: Send + 'static>(
        &self,
        hash: Vec<u8>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, PasswordError> {
        let (result, finished) = oneshot::channel();
        let caller = Arc::new(());
        self.enqueue(
            hash,
            Job {
                caller: Arc::downgrade(&caller),
                work: Box::new(move || drop(result.send(work()))),
            },
        );
        finished.await.map_err(|_| PasswordError::Busy)
    }

    fn enqueue(&self, hash: Vec<u8>, job: Job) {
        let mut queue = self.queue.lock();
        queue.push(hash, job);
        if queue.free_workers > 0 {
            queue.free_workers -= 1;
            let queue = self.queue.clone();
            spawn_blocking(move || drain(&queue));
        }
    }
}

impl Queue {
    /// Adds a job. A full queue drops the newest job of the user who has the most.
    fn push(&mut self, hash: Vec<u8>, job: Job) {
        match self.lanes.iter_mut().find(|lane| lane.hash == hash) {
            Some(lane) => lane.jobs.push_back(job),
            None => self.lanes.push_back(Lane {
                hash,
                jobs: [job].into(),
            }),
        }
        if self.waiting() > MAX_WAITING {
            for lane in &mut self.lanes {
                lane.jobs.retain(|job| job.caller.strong_count() > 0);
            }
        }
        if self.waiting() > MAX_WAITING
            && let Some(longest) = self.lanes.iter_mut().max_by_key(|lane| lane.jobs.len())
        {
            longest.jobs.pop_back();
        }
        self.lanes.retain(|lane| !lane.jobs.is_empty());
    }

    /// Takes the next user's oldest job that was not cancelled.
    fn pop(&mut self) -> Option<Job> {
        loop {
            let mut lane = self.lanes.pop_front()?;
            let job =
                iter::from_fn(|| lane.jobs.pop_front()).find(|job| job.caller.strong_count() > 0);
            if !lane.jobs.is_empty() {
                self.lanes.push_back(lane);
            }
            if job.is_some() {
                return job;
            }
        }
    }

    fn waiting(&self) -> usize {
        self.lanes.iter().map(|lane| lane.jobs.len()).sum()
    }
}

/// A worker takes the next job itself. If the caller's task had to start it, each login would wait
/// for a turn of a network thread, and those are busiest when all clients reconnect.
fn drain(queue: &Mutex<Queue>) {
    loop {
        let mut queue = queue.lock();
        let Some(job) = queue.pop() else {
            queue.free_workers += 1;
            return;
        };
        drop(queue);
        (job.work)();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use futures::FutureExt as _;

    use super::*;

    /// An instance whose only worker runs a cancelled call until the sender is dropped.
    fn occupied() -> (Passwords, mpsc::Sender<()>) {
        let passwords = Passwords::new(MIN_BCRYPT_COST);
        passwords.queue.lock().free_workers = 1;
        let ((begin, begun), (end, ended)) = (mpsc::channel(), mpsc::channel());
        let call = waiting(passwords.run(Vec::new(), move || (begin.send(()), ended.recv())));
        begun.recv().expect("the work begins");
        drop(call);
        (passwords, end)
    }

    fn waiting<F: Future>(call: F) -> impl Future<Output = F::Output> {
        let mut call = Box::pin(call);
        assert!(call.as_mut().now_or_never().is_none());
        call
    }

    #[tokio::test]
    async fn a_password_matches_only_its_own_hash() {
        let passwords = Passwords::new(MIN_BCRYPT_COST);
        let hash = passwords.hash("secret".to_owned()).await.expect("hashed");
        assert!(hash.starts_with("$2a$04$"), "{hash}");
        for (password, right) in [("secret", true), ("Secret", false), ("", false)] {
            let verified = passwords.verify(password.to_owned(), hash.clone().into_bytes());
            assert_eq!(verified.await, Ok(right), "{password}");
        }
        let invalid = passwords.verify("secret".to_owned(), b"no hash".to_vec());
        assert_eq!(invalid.await, Ok(false));
    }

    #[tokio::test]
    async fn hashes_made_by_etcd_are_accepted() {
        let passwords = Passwords::new(MIN_BCRYPT_COST);
        let hash = b"$2a$04$m3g1MKJzjr3QfCFUEmf8QuZHSjAGcirFneEphFXZoVc0pteJ4pSPy".to_vec();
        assert_eq!(passwords.verify("rootpw".to_owned(), hash).await, Ok(true));
    }

    #[tokio::test]
    async fn a_password_may_have_72_bytes() {
        let passwords = Passwords::new(MIN_BCRYPT_COST);
        let longest = "x".repeat(MAX_BYTES);
        let hash = passwords.hash(longest.clone()).await.expect("hashed");
        assert_eq!(passwords.verify(longest, hash.into_bytes()).await, Ok(true));
        let longer = "x".repeat(MAX_BYTES + 1);
        assert_eq!(passwords.hash(longer).await, Err(PasswordError::TooLong));
    }

    #[tokio::test]
    async fn a_login_is_refused_when_too_many_wait() {
        let (passwords, end) = occupied();
        let others =
            Vec::from_iter((0..MAX_WAITING).map(|_| waiting(passwords.run(Vec::new(), || ()))));
        let refused = passwords.hash("secret".to_owned()).await;
        assert_eq!(refused, Err(PasswordError::Busy));
        drop(others);
        let admitted = waiting(passwords.hash("secret".to_owned()));
        drop(end);
        assert!(admitted.await.is_ok());
    }

    #[tokio::test]
    async fn a_user_who_fills_the_queue_delays_another_by_one_comparison() {
        let (passwords, end) = occupied();
        let (report, ran) = mpsc::channel();
        let log_in = |user: &'static str| {
            let report = report.clone();
            waiting(passwords.run(user.into(), move || report.send(user)))
        };
        let mut outdated = Vec::from_iter((0..MAX_WAITING).map(|_| log_in("web")));
        let other = log_in("billing");
        drop(end);
        assert_eq!(other.await, Ok(Ok(())));
        assert_eq!(Vec::from_iter(ran.iter().take(2)), ["web", "billing"]);
        let newest = outdated.pop().expect("there are some");
        assert_eq!(newest.await, Err(PasswordError::Busy));
    }

    #[tokio::test]
    async fn a_remembered_password_waits_behind_a_cancelled_guess() {
        let (passwords, end) = occupied();
        // bcrypt would reject this hash.
        passwords.verified.verify("secret", "hash", || true);
        let login = waiting(passwords.verify("secret".to_owned(), b"hash".to_vec()));
        assert_eq!(passwords.queue.lock().waiting(), 1);
        drop(end);
        assert_eq!(login.await, Ok(true));
    }

    #[tokio::test]
    async fn work_runs_while_its_caller_is_busy_unless_it_was_cancelled() {
        let (passwords, end) = occupied();
        let (report, ran) = mpsc::channel();
        let [cancelled, _unpolled] = ["cancelled", "unpolled"].map(|name| {
            let report = report.clone();
            waiting(passwords.run(Vec::new(), move || report.send(name)))
        });
        drop((cancelled, end));
        assert_eq!(ran.recv_timeout(Duration::from_secs(60)), Ok("unpolled"));
    }
}
