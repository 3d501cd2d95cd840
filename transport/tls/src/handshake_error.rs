//! Puts the errors of rustls into words: it prints the names of its enums.

use std::fmt::Debug;
use std::io;

use tokio_rustls::rustls::{
    AlertDescription as Alert, Error, InvalidMessage, PeerIncompatible as Incompatible,
};

const NO_VERSION: &str = "has no TLS version in common with this side";

/// The alerts with which a peer rejects a certificate. TLS 1.2 has no specific alert for a missing
/// certificate, and sends the last one of this list.
const CERTIFICATE_ALERTS: [Alert; 9] = [
    Alert::AccessDenied,
    Alert::BadCertificate,
    Alert::CertificateExpired,
    Alert::CertificateRequired,
    Alert::CertificateRevoked,
    Alert::CertificateUnknown,
    Alert::UnknownCA,
    Alert::UnsupportedCertificate,
    Alert::HandshakeFailure,
];

/// The other side sent something other than TLS. The text begins as Go's does.
#[derive(Debug, thiserror::Error)]
#[error("first record does not look like a TLS handshake: the other side speaks plain text")]
struct PlainText;

/// Whether a handshake failed because the other side responded in plain text.
pub fn is_plain_text(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<PlainText>())
}

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct RefusedCertificate(pub(crate) String);

/// Whether a connection failed because one side refused the certificate of the other.
pub fn is_refused_certificate(error: &io::Error) -> bool {
    error
        .get_ref()
        .is_some_and(|cause| cause.is::<RefusedCertificate>())
}

/// Returns errors that are words already unchanged.
pub(crate) fn explain(error: io::Error) -> io::Error {
    let Some(cause) = error.get_ref().and_then(|cause| cause.downcast_ref()) else {
        return error;
    };
    let what = match cause {
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            return io::Error::new(error.kind(), PlainText);
        }
        Error::InvalidMessage(why) => format!("sent an invalid TLS message: {}", words(why)),
        Error::AlertReceived(alert) => refusal(*alert),
        Error::PeerIncompatible(why) => incompatibility(why),
        Error::PeerMisbehaved(why) => format!("violated the TLS protocol: {}", words(why)),
        Error::InappropriateMessage { got_type, .. } => out_of_order(got_type),
        Error::InappropriateHandshakeMessage { got_type, .. } => out_of_order(got_type),
        _ => return error,
    };
    let text = format!("the other side {what}");
    match cause {
        Error::AlertReceived(alert) if CERTIFICATE_ALERTS.contains(alert) => {
            io::Error::new(error.kind(), RefusedCertificate(text))
        }
        _ => io::Error::new(error.kind(), text),
    }
}

fn refusal(alert: Alert) -> String {
    let what = match alert {
        Alert::CertificateRequired => "requires a certificate",
        Alert::UnknownCA => {
            "does not trust the certificate authority (CA) of this side's certificate"
        }
        Alert::CertificateExpired => "refused this side's certificate as expired or not valid yet",
        Alert::CertificateRevoked => "refused this side's certificate as revoked",
        Alert::AccessDenied => "does not allow the name in this side's certificate",
        Alert::BadCertificate | Alert::UnsupportedCertificate | Alert::CertificateUnknown => {
            "refused this side's certificate; its log has the cause"
        }
        Alert::ProtocolVersion => NO_VERSION,
        Alert::HandshakeFailure | Alert::InsufficientSecurity => {
            "refused the handshake: it may require a certificate, another type of key or other cipher suites"
        }
        Alert::NoApplicationProtocol => "speaks none of this side's application protocols (ALPN)",
        other => return format!("closed the TLS connection with an alert: {}", words(&other)),
    };
    what.to_owned()
}

fn incompatibility(why: &Incompatible) -> String {
    let what = match why {
        Incompatible::ServerDoesNotSupportTls12Or13
        | Incompatible::ServerTlsVersionIsDisabledByOurConfig
        | Incompatible::SupportedVersionsExtensionRequired
        | Incompatible::Tls12NotOffered
        | Incompatible::Tls12NotOfferedOrEnabled => NO_VERSION,
        Incompatible::SignatureAlgorithmsExtensionRequired => {
            "lists no signature algorithms, as in TLS versions before 1.2, which are not supported"
        }
        Incompatible::NoCipherSuitesInCommon => {
            "offers no cipher suite that this side allows and that fits its key"
        }
        Incompatible::NoKxGroupsInCommon => {
            "has no curve for the key exchange in common with this side"
        }
        Incompatible::NoSignatureSchemesInCommon
        | Incompatible::NoCertificateRequestSignatureSchemesInCommon => {
            "accepts no signature algorithm that fits this side's key"
        }
        other => return format!("is incompatible: {}", words(other)),
    };
    what.to_owned()
}

fn out_of_order(message: &impl Debug) -> String {
    format!("sent a TLS message out of order: {}", words(message))
}

/// Spells out the name of an enum's variant, for the rare causes that have no sentence here.
fn words(variant: &impl Debug) -> String {
    let name = format!("{variant:?}");
    let mut words = String::new();
    let mut in_word = false;
    for letter in name.chars().take_while(char::is_ascii_alphanumeric) {
        if letter.is_ascii_uppercase() && in_word {
            words.push(' ');
        }
        in_word = !letter.is_ascii_uppercase();
        words.push(letter.to_ascii_lowercase());
    }
    words
}

#[cfg(test)]
mod tests {
    use tokio_rustls::rustls::PeerMisbehaved;

    use super::*;

    #[test]
    fn rare_causes_are_spelled_out() {
        for (cause, expected) in [
            (
                Error::AlertReceived(Alert::InternalError),
                "closed the TLS connection with an alert: internal error",
            ),
            (
                InvalidMessage::MissingData("ClientHello").into(),
                "sent an invalid TLS message: missing data",
            ),
            (
                PeerMisbehaved::TooManyEmptyFragments.into(),
                "violated the TLS protocol: too many empty fragments",
            ),
        ] {
            let explained = explain(io::Error::new(io::ErrorKind::InvalidData, cause));
            assert_eq!(explained.to_string(), format!("the other side {expected}"));
            assert_eq!(explained.kind(), io::ErrorKind::InvalidData);
        }
    }
}
