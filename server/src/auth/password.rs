//! Hashes and verifies passwords with bcrypt. Each operation deliberately takes tens of
//! milliseconds of CPU time, so only a few run at a time, on threads of their own. Many logins at
//! once must not slow down the other calls.

use std::sync::Arc;
use std::thread;

use tokio::sync::{Semaphore, TryAcquireError};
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
    /// One permit for each operation that waits or runs.
    admission: Arc<Semaphore>,
    /// One permit for each operation that runs.
    workers: Arc<Semaphore>,
    verified: Arc<VerifiedPasswords>,
}

/// Why a password was neither hashed nor verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PasswordError {
    /// The password is longer than bcrypt accepts.
    TooLong,
    /// Too many other operations are waiting.
    Busy,
    /// The member is stopping.
    Stopped,
}

impl Passwords {
    /// Creates an instance with a cost from [`MIN_BCRYPT_COST`] to [`MAX_BCRYPT_COST`].
    pub(crate) fn new(cost: u32) -> Self {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let at_once = cores.div_ceil(2);
        Self {
            cost,
            admission: Arc::new(Semaphore::new(MAX_WAITING + at_once)),
            workers: Arc::new(Semaphore::new(at_once)),
            verified: Arc::new(VerifiedPasswords::new()),
        }
    }

    /// Returns the hash of a password in etcd's format.
    pub(crate) async fn hash(&self, password: String) -> Result<String, PasswordError> {
        if password.len() > MAX_BYTES {
            return Err(PasswordError::TooLong);
        }
        let cost = self.cost;
        let hashed = self.run(move || bcrypt::hash_with_result(password, cost));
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
        self.run(move || {
            let hash = str::from_utf8(&hash).unwrap_or_default();
            let compare = || bcrypt::verify(&password, hash).unwrap_or(false);
            verified.verify(&password, hash, compare)
        })
        .await
    }

    /// Runs `work` on a thread when there is a free worker. A call that is dropped while it waits
    /// frees its permits at once. Once the work has started, it keeps them until it is done, so
    /// that cancelled calls cannot start any number of threads.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, PasswordError> {
        let admitted = self.admission.clone().try_acquire_owned();
        let admitted = admitted.map_err(|error| match error {
            TryAcquireError::NoPermits => PasswordError::Busy,
            TryAcquireError::Closed => PasswordError::Stopped,
        })?;
        let worker = self.workers.clone().acquire_owned().await;
        let worker = worker.map_err(|_| PasswordError::Stopped)?;
        let working = spawn_blocking(move || {
            let _permits = (admitted, worker);
            work()
        });
        // The runtime drops blocking tasks only when the member stops.
        working.await.map_err(|_| PasswordError::Stopped)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let passwords = Passwords::new(MIN_BCRYPT_COST);
        let others = passwords
            .admission
            .try_acquire_many(passwords.admission.available_permits() as u32)
            .expect("all of them");
        let refused = passwords.hash("secret".to_owned()).await;
        assert_eq!(refused, Err(PasswordError::Busy));
        drop(others);
        assert!(passwords.hash("secret".to_owned()).await.is_ok());
    }

    #[tokio::test]
    async fn a_remembered_password_waits_for_a_worker_like_a_guess() {
        let passwords = Passwords::new(MIN_BCRYPT_COST);
        // bcrypt would reject this hash.
        passwords.verified.verify("secret", "hash", || true);
        let verify = || passwords.verify("secret".to_owned(), b"hash".to_vec());
        let all = passwords.workers.available_permits() as u32;
        let busy = passwords.workers.acquire_many(all).await;
        assert_eq!(futures::FutureExt::now_or_never(verify()), None);
        drop(busy);
        assert_eq!(verify().await, Ok(true));
    }

    #[tokio::test]
    async fn cancelled_work_keeps_its_worker_until_it_is_done() {
        let passwords = Passwords::new(MIN_BCRYPT_COST);
        let free = passwords.workers.available_permits();
        let (end, ended) = std::sync::mpsc::channel::<()>();
        tokio::select! {
            biased;
            _ = passwords.run(move || ended.recv()) => panic!("the work is still running"),
            () = std::future::ready(()) => {}
        }
        assert_eq!(passwords.workers.available_permits(), free - 1);
        drop(end);
        let all = passwords.workers.acquire_many(free as u32).await;
        assert!(all.is_ok());
    }
}
