//! The certificates that clients have shown in their handshakes, and the warning before one
//! expires.
//!
//! A connection outlives its certificate, so a client that has missed a renewal fails only when it
//! next connects. A certificate therefore counts while its connection is open. Each user's latest
//! handshake also counts for a day, which covers scheduled jobs.
//!
//! Only a new handshake shows a renewal. So as the expiry nears, clients that reread their files are
//! asked to reconnect, which they can still do with the old certificate.

use std::collections::{BTreeMap, HashMap};
use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use keystead_tls::{Expiry, Holder, Revocations, Session, Validity};
use parking_lot::Mutex;
use slab::Slab;

/// The most users that are reported, which bounds the metrics. The earliest expiries take priority.
const MAX_USERS: usize = 100;
/// How often the member looks for certificates that must be renewed.
const CHECK: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// A client is not asked to reconnect with less time than this left for its handshake.
const LAST_RECONNECTION: Duration = Duration::from_secs(10);

/// The certificates of a member's clients. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct ClientCertificates(Arc<Mutex<Handshakes>>);

#[derive(Debug, Default)]
struct Handshakes {
    /// None after [`InUse::superseded`].
    open: Slab<Option<Arc<Handshake>>>,
    /// By user, for at most [`MAX_USERS`].
    latest: HashMap<String, Arc<Handshake>>,
}

#[derive(Debug)]
struct Handshake {
    validity: Validity,
    holder: Option<Arc<Holder>>,
    time: Instant,
}

/// Counts a certificate as in use until it is dropped.
pub(crate) struct InUse(ClientCertificates, usize);

impl ClientCertificates {
    /// Notes a new connection. Returns None if its client has no certificate.
    pub(crate) fn connected(&self, session: &Session) -> Option<InUse> {
        Some(self.add(Handshake {
            validity: session.client_validity()?.clone(),
            holder: session.client().holder.clone(),
            time: Instant::now(),
        }))
    }

    fn add(&self, handshake: Handshake) -> InUse {
        let handshake = Arc::new(handshake);
        let Handshakes { open, latest } = &mut *self.0.lock();
        latest.insert(handshake.validity.subject.clone(), handshake.clone());
        if latest.len() > MAX_USERS
            && let Some(last) = latest
                .values()
                .max_by_key(|it| it.validity.end_secs)
                .cloned()
        {
            latest.remove(&last.validity.subject);
        }
        InUse(self.clone(), open.insert(Some(handshake)))
    }

    /// The certificate of each user that expires first, in the order of their expiry.
    pub(crate) fn by_user(&self, revocations: &Revocations) -> Vec<Validity> {
        self.by_user_at(revocations, Instant::now(), SystemTime::now())
    }

    fn by_user_at(
        &self,
        revocations: &Revocations,
        now: Instant,
        date: SystemTime,
    ) -> Vec<Validity> {
        let all = {
            let Handshakes { open, latest } = &mut *self.0.lock();
            // A client without a connection notices an expiry or a revocation at once.
            latest.retain(|_, it| {
                let is_revoked = it
                    .holder
                    .as_ref()
                    .is_some_and(|it| revocations.is_revoked(it));
                now - it.time < DAY && it.validity.expiry(date) != Expiry::Past && !is_revoked
            });
            let open = open.iter().filter_map(|(_, it)| it.as_ref());
            Vec::from_iter(open.chain(latest.values()).cloned())
        };

        let mut by_user = BTreeMap::new();
        for validity in all.iter().map(|it| &it.validity) {
            let first = by_user.entry(&validity.subject).or_insert(validity);
            if validity.end_secs < first.end_secs {
                *first = validity;
            }
        }
        let mut firsts = Vec::from_iter(by_user.into_values());
        firsts.sort_by_key(|it| it.end_secs);
        firsts.into_iter().take(MAX_USERS).cloned().collect()
    }

    /// Warns of each certificate that must be renewed: once a day, and when it expires.
    pub(crate) async fn warn_in_time(self, revocations: Revocations) {
        let mut warned = BTreeMap::<_, Instant>::new();
        loop {
            tokio::time::sleep(CHECK).await;
            let before = std::mem::take(&mut warned);
            for certificate in self.by_user(&revocations) {
                let state = match certificate.expiry(SystemTime::now()) {
                    Expiry::Distant => continue,
                    Expiry::Near => "expires soon",
                    Expiry::Past => "has expired",
                };
                let warning = (certificate.subject.clone(), state);
                let last = before.get(&warning).filter(|it| it.elapsed() < DAY);
                if last.is_none() {
                    warn(&certificate, state);
                }
                warned.insert(warning, last.copied().unwrap_or_else(Instant::now));
            }
        }
    }
}

impl InUse {
    /// Returns when the client should show its current certificate: at least daily while the expiry
    /// is near, and more often towards its end.
    pub(crate) async fn reconnection_due(&self, now: impl Fn() -> SystemTime) {
        let Self(certificates, slot) = self;
        let Some(handshake) = certificates.0.lock().open[*slot].clone() else {
            return pending().await;
        };
        let left = || {
            end(&handshake.validity)
                .duration_since(now())
                .unwrap_or_default()
        };
        // Spreads the connections that share a certificate.
        let share = 0.25 + (slot % 64) as f64 / 256.0;
        loop {
            tokio::time::sleep(left().min(2 * DAY).mul_f64(share)).await;
            if left() < LAST_RECONNECTION {
                return pending().await;
            }
            if handshake.validity.expiry(now()) == Expiry::Near {
                return;
            }
        }
    }

    /// Stops counting the certificate, because the client opens another connection that counts.
    pub(crate) fn superseded(&self) {
        let Self(certificates, slot) = self;
        certificates.0.lock().open[*slot] = None;
    }
}

impl Drop for InUse {
    fn drop(&mut self) {
        let Self(certificates, slot) = self;
        certificates.0.lock().open.remove(*slot);
    }
}

fn end(certificate: &Validity) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(certificate.end_secs.try_into().unwrap_or(0))
}

fn warn(certificate: &Validity, state: &str) {
    tracing::warn!(
        user = certificate.subject,
        expires = %humantime::format_rfc3339_seconds(end(certificate)),
        "a client certificate {state}; renew it, and then reconnect the client"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    impl ClientCertificates {
        fn connect(&self, user: &str, end_day: i64) -> InUse {
            let validity = Validity {
                file: "".into(),
                subject: user.to_owned(),
                start_secs: 0,
                end_secs: end_day * 86400,
            };
            self.add(Handshake {
                validity,
                holder: None,
                time: Instant::now(),
            })
        }

        fn end_days_after(&self, elapsed: Duration) -> Vec<i64> {
            let (now, date) = (Instant::now() + elapsed, UNIX_EPOCH + elapsed);
            let all = self.by_user_at(&Revocations::default(), now, date);
            all.iter().map(|it| it.end_secs / 86400).collect()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_never_renews_reconnects_only_before_the_expiry_and_stays_reported() {
        let (certificates, began) = (ClientCertificates::default(), tokio::time::Instant::now());
        let now = || UNIX_EPOCH + began.elapsed();
        let (mut current, mut asked) = (certificates.connect("api", 365), Vec::new());
        while tokio::time::timeout(400 * DAY, current.reconnection_due(now))
            .await
            .is_ok()
        {
            asked.push(began.elapsed());
            current = certificates.connect("api", 365);
        }
        assert!((30..100).contains(&asked.len()), "{asked:?}");
        let notice = 335 * DAY..=365 * DAY - LAST_RECONNECTION;
        assert!(asked.iter().all(|it| notice.contains(it)), "{asked:?}");
        assert_eq!(certificates.end_days_after(400 * DAY), [365]);
    }

    #[test]
    fn a_renewed_replica_does_not_hide_one_that_keeps_the_old_certificate() {
        let certificates = ClientCertificates::default();
        let [old, _renewed] = [5, 365].map(|day| certificates.connect("api", day));
        assert_eq!(certificates.end_days_after(10 * DAY), [5]);
        drop(old);
        assert_eq!(certificates.end_days_after(10 * DAY), [365]);
    }

    #[test]
    fn a_closed_connection_counts_for_a_day_unless_its_certificate_is_renewed_or_expires() {
        let certificates = ClientCertificates::default();
        for (user, end_day) in [("job", 5), ("api", 6), ("api", 365), ("gone", 0)] {
            certificates.connect(user, end_day);
        }
        assert_eq!(certificates.end_days_after(DAY / 2), [5, 365]);
        assert!(certificates.end_days_after(DAY).is_empty());
    }

    #[test]
    fn of_too_many_users_those_with_the_earliest_expiry_are_reported() {
        let certificates = ClientCertificates::default();
        let days = (1..=500).rev().chain(501..1000);
        let open = Vec::from_iter(days.map(|day| certificates.connect(&day.to_string(), day)));
        let earliest = Vec::from_iter(1..=MAX_USERS as i64);
        assert_eq!(certificates.end_days_after(Duration::ZERO), earliest);
        drop(open);
        assert_eq!(certificates.end_days_after(Duration::ZERO), earliest);
        assert_eq!(certificates.0.lock().latest.len(), MAX_USERS);
    }
}
