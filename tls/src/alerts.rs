//! Puts into words the alerts with which the other side refuses this side's certificate.

use std::io;

use tokio_rustls::rustls::{AlertDescription as Alert, Error};

/// Returns other errors unchanged.
pub(crate) fn explain(error: io::Error) -> io::Error {
    let Some(Error::AlertReceived(alert)) = error.get_ref().and_then(|cause| cause.downcast_ref())
    else {
        return error;
    };
    let cause = match alert {
        Alert::CertificateRequired => "requires a certificate",
        Alert::UnknownCA => "does not trust the authority of this side's certificate",
        Alert::CertificateExpired => "refused this side's certificate as expired or not valid yet",
        Alert::CertificateRevoked => "refused this side's certificate as revoked",
        Alert::AccessDenied => "does not allow the name in this side's certificate",
        Alert::BadCertificate | Alert::UnsupportedCertificate | Alert::CertificateUnknown => {
            "refused this side's certificate; its log has the cause"
        }
        _ => return error,
    };
    io::Error::new(error.kind(), format!("the other side {cause}"))
}
