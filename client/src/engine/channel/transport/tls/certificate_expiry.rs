//! Warns in the application's log before the client's own certificate expires. A connection
//! outlives its certificate, so nothing else would fail until the client next connects.
//!
//! It checks the certificate of the next handshake, so replacing the file ends the warnings.

use std::time::{SystemTime, UNIX_EPOCH};

use keystead_tls::{Expiry, Validity};

use crate::types::mutex::Mutex;

const DAY_SECS: i64 = 24 * 60 * 60;

/// The last warning of a client. Its connections share it, so that they do not repeat each other.
#[derive(Default)]
pub(super) struct ExpiryWarning(Mutex<Option<String>>);

impl ExpiryWarning {
    pub(super) fn check(&self, certificate: &Validity) {
        if let Some(error) = self.due(certificate, SystemTime::now()) {
            let file = certificate.file.display();
            tracing::warn!(%error, %file, "renew the client certificate; new connections cannot use an expired one");
        }
    }

    /// The warning, unless it was already given. Its text changes once a day.
    fn due(&self, certificate: &Validity, now: SystemTime) -> Option<String> {
        let days = left_secs(certificate, now).abs() / DAY_SECS;
        let time = match days {
            0 => "less than a day".to_owned(),
            1 => "1 day".to_owned(),
            _ => format!("{days} days"),
        };
        let user = &certificate.subject;
        let text = match certificate.expiry(now) {
            Expiry::Distant => None,
            Expiry::Near => Some(format!("the certificate of {user} expires in {time}")),
            Expiry::Past => Some(format!("the certificate of {user} expired {time} ago")),
        };
        let last = std::mem::replace(&mut *self.0.lock(), text.clone());
        text.filter(|text| last.as_ref() != Some(text))
    }
}

pub(super) fn left_secs(certificate: &Validity, now: SystemTime) -> i64 {
    let now = now.duration_since(UNIX_EPOCH).unwrap_or_default();
    certificate.end_secs.saturating_sub_unsigned(now.as_secs())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_client_warns_once_a_day_from_thirty_days_before_the_expiry() {
        let certificate = Validity {
            file: "client.crt".into(),
            subject: "api".to_owned(),
            start_secs: 0,
            end_secs: 365 * DAY_SECS,
        };
        let warning = ExpiryWarning::default();
        let hours = (0..367 * 24).map(|hour| UNIX_EPOCH + Duration::from_secs(hour * 3600 + 1));
        let warnings = Vec::from_iter(hours.filter_map(|now| warning.due(&certificate, now)));
        assert_eq!(warnings.len(), 32);
        assert_eq!(warnings[0], "the certificate of api expires in 29 days");
        assert_eq!(warnings[31], "the certificate of api expired 1 day ago");
    }
}
