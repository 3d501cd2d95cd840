//! When certificates begin and end, for metrics and warnings.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use tokio_rustls::rustls::sign::CertifiedKey;

use crate::files::KeyPair;
use crate::holder::Holder;
use crate::reload::Reload;
use crate::roots::{self, Roots};
use crate::x509::Certificate;

/// The longest notice of a certificate's end: 30 days.
const NOTICE_SECS: i64 = 30 * 24 * 60 * 60;

/// The time in which one certificate of a file is valid.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Validity {
    /// The file with the certificate. Empty if it comes from memory or from a handshake.
    pub file: PathBuf,
    /// The common name. Without one, the name of its [`Holder`] or the whole subject.
    pub subject: String,
    /// The end, in seconds since 1970.
    pub end_secs: i64,
    /// The start, in seconds since 1970.
    pub start_secs: i64,
}

/// Whether a certificate must be renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// It need not be renewed yet.
    Distant,
    /// It ends within 30 days or a third of its life, whichever is shorter.
    Near,
    /// It has ended.
    Past,
}

impl Validity {
    /// Reads the certificates of a PEM file.
    ///
    /// # Errors
    /// The file cannot be read, or has no certificate or a damaged one. The text names the file.
    pub fn read(file: &Path) -> io::Result<Vec<Self>> {
        let certificates = roots::read(Some(file))?;
        Ok(certificates.iter().map(|it| Self::of(file, it)).collect())
    }

    /// How near the end is at the time `now`.
    pub fn expiry(&self, now: SystemTime) -> Expiry {
        let now = now.duration_since(UNIX_EPOCH).unwrap_or_default();
        let left_secs = self.end_secs.saturating_sub_unsigned(now.as_secs());
        if left_secs <= 0 {
            Expiry::Past
        } else if left_secs <= NOTICE_SECS.min((self.end_secs - self.start_secs) / 3) {
            Expiry::Near
        } else {
            Expiry::Distant
        }
    }

    /// The chain that handshakes send. While its files are unusable, that is the last usable one.
    pub(crate) fn of_identity(files: &KeyPair, identity: &Reload<CertifiedKey>) -> Vec<Self> {
        let identity = identity.get();
        let chain = identity.cert.iter().flat_map(|der| Certificate::parse(der));
        chain.map(|it| Self::of(&files.certificate, &it)).collect()
    }

    /// The certificates that handshakes trust, likewise.
    pub(crate) fn of_roots(file: &Path, roots: &Reload<Roots>) -> Vec<Self> {
        roots.get().iter().map(|it| Self::of(file, it)).collect()
    }

    pub(crate) fn of(file: &Path, certificate: &Certificate) -> Self {
        Self {
            file: file.to_owned(),
            subject: Holder::of(certificate)
                .map_or_else(|| certificate.subject.shown.clone(), |it| it.name),
            end_secs: certificate.validity.not_after.timestamp(),
            start_secs: certificate.validity.not_before.timestamp(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_end_is_near_within_thirty_days_or_a_third_of_the_life() {
        const DAY_SECS: u32 = 24 * 60 * 60;
        for (life_days, day, expected) in [
            (365, 334, Expiry::Distant),
            (365, 335, Expiry::Near),
            (365, 365, Expiry::Past),
            (9, 5, Expiry::Distant),
            (9, 6, Expiry::Near),
        ] {
            let validity = Validity {
                file: PathBuf::new(),
                subject: String::new(),
                end_secs: (life_days * DAY_SECS).into(),
                start_secs: 0,
            };
            let now = UNIX_EPOCH + Duration::from_secs((day * DAY_SECS).into());
            assert_eq!(validity.expiry(now), expected, "{day} of {life_days}");
        }
    }
}
