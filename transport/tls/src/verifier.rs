//! Verifies the other side of one handshake as etcd does: chain, host, revocation and allowed
//! names.

use std::io;
use std::sync::{Arc, OnceLock};

use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use crate::crl::Revoked;
use crate::handshake_error::RefusedCertificate;
use crate::holder::Holder;
use crate::revocation::Revocations;
use crate::roots::Roots;
use crate::settings::Allowed;
use crate::x509::{Cause, Certificate, Purpose, Refusal, chain};

#[derive(Debug)]
pub(crate) struct Verifier {
    /// None accepts every certificate. The other side must still prove that it has the private key.
    roots: Option<Arc<Roots>>,
    root_names: OnceLock<Vec<DistinguishedName>>,
    revoked: Option<Arc<Revoked>>,
    revocations: Option<Revocations>,
    allowed: Allowed,
    algorithms: WebPkiSupportedAlgorithms,
    /// rustls's errors can carry either a text or the right alert, so the text is kept here.
    refusal: OnceLock<Refusal>,
}

impl Verifier {
    pub(crate) fn new(
        roots: Option<Arc<Roots>>,
        revoked: Option<Arc<Revoked>>,
        revocations: Option<Revocations>,
        allowed: Allowed,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Arc<Self> {
        Arc::new(Self {
            roots,
            root_names: OnceLock::new(),
            revoked,
            revocations,
            allowed,
            algorithms,
            refusal: OnceLock::new(),
        })
    }

    /// Puts the error of a failed handshake into words.
    pub(crate) fn explain(&self, error: io::Error) -> io::Error {
        match self.refusal.get() {
            Some(refusal) => {
                let text = format!("invalid peer certificate: {refusal}");
                io::Error::new(error.kind(), RefusedCertificate(text))
            }
            None => crate::handshake_error::explain(error),
        }
    }

    fn verify(
        &self,
        leaf: &[u8],
        others: &[CertificateDer<'_>],
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<Certificate, Refusal> {
        let leaf = Certificate::parse(leaf)?;
        let others = others.iter().map(|der| Certificate::parse(der));
        let others = others.collect::<Result<Vec<_>, _>>()?;
        if let Some(roots) = &self.roots {
            chain::verify(&leaf, &others, roots, purpose, now)?;
        }
        if let Some(revoked) = &self.revoked
            && let Some(found) = others
                .iter()
                .chain([&leaf])
                .find(|it| revoked.contains(&it.serial))
        {
            return Err(found.refusal(Cause::Revoked));
        }
        if let Some(revocations) = &self.revocations
            && Holder::of(&leaf).is_some_and(|holder| revocations.is_revoked(&holder))
        {
            return Err(leaf.refusal(Cause::Revoked));
        }
        match self.allowed.permits(&leaf) {
            true => Ok(leaf),
            false => Err(leaf.refusal(Cause::NotAllowed)),
        }
    }

    /// Checks that the other side has the private key. In TLS 1.2 a scheme does not fix the curve.
    fn verify_signature(
        &self,
        message: &[u8],
        der: &[u8],
        signed: &DigitallySignedStruct,
        is_tls13: bool,
    ) -> Result<HandshakeSignatureValid, Error> {
        let certificate = Certificate::parse(der).and_then(|it| it.check_key().map(|()| it));
        let certificate = certificate.map_err(|refusal| self.refuse(refusal))?;
        let key = &certificate.key;
        let is_valid = if is_tls13 {
            verify_tls13_signature_with_raw_key(
                message,
                &key.der[..].into(),
                signed,
                &self.algorithms,
            )
            .is_ok()
        } else {
            let schemes = self
                .algorithms
                .mapping
                .iter()
                .filter(|it| it.0 == signed.scheme);
            schemes
                .flat_map(|it| it.1)
                .any(|algorithm| key.verifies(*algorithm, message, signed.signature()))
        };
        match is_valid {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(self.refuse(certificate.refusal(Cause::HandshakeSignature))),
        }
    }

    fn refuse(&self, refusal: Refusal) -> Error {
        self.refusal
            .get_or_init(|| refusal)
            .cause
            .for_alert()
            .into()
    }
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        let roots = self.roots.iter().flat_map(|roots| roots.iter());
        self.root_names
            .get_or_init(|| roots.map(|root| root.subject.der.clone().into()).collect())
    }

    fn verify_client_cert(
        &self,
        client: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.verify(client, others, Purpose::Client, now);
        verified.map_err(|refusal| self.refuse(refusal))?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(message, der, signed, false)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(message, der, signed, true)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = self.verify(server, others, Purpose::Server, now);
        let verified = verified.and_then(|server| match self.roots {
            Some(_) => server.check_host(&name.to_str()),
            None => Ok(()),
        });
        verified.map_err(|refusal| self.refuse(refusal))?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(message, der, signed, false)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(message, der, signed, true)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
