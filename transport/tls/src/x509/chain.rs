//! Searches for a chain from a certificate to a trusted one. A trusted certificate is held to the
//! same rules as any other issuer: validity, the right to issue, purpose and constraints.

use tokio_rustls::rustls::pki_types::UnixTime;

use super::certificate::Certificate;
use super::extensions::Purpose;
use super::refusal::{Cause, Refusal};

/// How many issuers one search tries, as in Go. The other side chooses the certificates, and each
/// costs a signature check.
const MAX_ISSUERS: usize = 100;

/// Accepts `leaf` if it is one of `roots`, or if a valid chain leads through `intermediates` to one
/// of them.
pub(crate) fn verify(
    leaf: &Certificate,
    intermediates: &[Certificate],
    roots: &[Certificate],
    purpose: Purpose,
    now: UnixTime,
) -> Result<(), Refusal> {
    leaf.check(now)?;
    if roots
        .iter()
        .any(|root| root.signed == leaf.signed && root.signature == leaf.signature)
    {
        return check_chain(&[leaf], purpose);
    }
    let mut search = Search {
        intermediates,
        roots,
        purpose,
        now,
        tried: 0,
    };
    search.complete(&[], leaf)
}

struct Search<'a> {
    intermediates: &'a [Certificate],
    roots: &'a [Certificate],
    purpose: Purpose,
    now: UnixTime,
    tried: usize,
}

impl<'a> Search<'a> {
    /// Tries every issuer of `last`, which has issued the chain `below`. If none fits, returns the
    /// most telling refusal.
    fn complete(
        &mut self,
        below: &[&'a Certificate],
        last: &'a Certificate,
    ) -> Result<(), Refusal> {
        let chain = [below, &[last]].concat();
        let roots = self.roots.iter().map(|root| (root, true));
        let all = roots.chain(self.intermediates.iter().map(|other| (other, false)));
        let mut refusals = Vec::new();
        for (issuer, is_root) in all.filter(|(it, _)| it.subject.der == last.issuer.der) {
            self.tried += 1;
            if self.tried > MAX_ISSUERS {
                return Err(last.refusal(Cause::TooManyIssuers));
            }
            if chain.iter().any(|link| is_same_subject(link, issuer)) {
                continue;
            }
            let found = last.check_signature(issuer).and_then(|()| {
                issuer.check(self.now)?;
                check_issuer(issuer, is_root, below.len())
                    .map_err(|cause| issuer.refusal(cause))?;
                match is_root {
                    true => check_chain(&[&chain[..], &[issuer]].concat(), self.purpose),
                    false => self.complete(&chain, issuer),
                }
            });
            match found {
                Ok(()) => return Ok(()),
                Err(refusal) => refusals.push(refusal),
            }
        }
        let best = refusals
            .into_iter()
            .max_by_key(|refusal| match refusal.cause {
                // This issuer has the right name, but another key.
                Cause::Signature(_) => 0,
                // etcd may accept this chain.
                Cause::KeyType | Cause::RsaKeySize(_) | Cause::Policy => 2,
                _ => 1,
            });
        Err(best.unwrap_or_else(|| last.refusal(Cause::UnknownIssuer(last.issuer.shown.clone()))))
    }
}

fn is_same_subject(a: &Certificate, b: &Certificate) -> bool {
    a.subject.der == b.subject.der
        && a.key.der == b.key.der
        && a.extensions().names == b.extensions().names
}

fn check_issuer(
    issuer: &Certificate,
    is_root: bool,
    authorities_below: usize,
) -> Result<(), Cause> {
    let Some(extensions) = &issuer.extensions else {
        // A certificate before version 3 cannot say that it is an authority. Only trust makes it
        // one.
        return if is_root { Ok(()) } else { Err(Cause::NotACa) };
    };
    match extensions.path_length {
        _ if !extensions.is_authority => Err(Cause::NotACa),
        _ if !extensions.signs_certificates => Err(Cause::NoCertificateSigning),
        Some(limit) if authorities_below > limit as usize => Err(Cause::PathLength(limit)),
        _ => Ok(()),
    }
}

/// Checks what each certificate demands of those before it. The last one is trusted.
fn check_chain(chain: &[&Certificate], purpose: Purpose) -> Result<(), Refusal> {
    for (at, link) in chain.iter().enumerate() {
        let extensions = link.extensions();
        let (fits, usage) = match purpose {
            Purpose::Client => (extensions.for_clients, "clientAuth"),
            Purpose::Server => (extensions.for_servers, "serverAuth"),
        };
        if !fits {
            return Err(link.refusal(Cause::Purpose(usage)));
        }
        let mut names = chain[..at]
            .iter()
            .flat_map(|below| &below.extensions().names);
        if let Some(constraints) = &extensions.name_constraints
            && let Some(name) = names.find(|name| !constraints.permit(name))
        {
            return Err(link.refusal(Cause::NameConstraint(name.to_string())));
        }
    }
    check_policies(&chain[..chain.len() - 1])
}

/// Stricter than Go, which follows mappings: if a policy is required, all certificates must name
/// the same one.
fn check_policies(below_root: &[&Certificate]) -> Result<(), Refusal> {
    let all = || below_root.iter().map(|link| link.extensions());
    let is_common =
        |policy| all().all(|other| !other.maps_policies && other.policies.contains(policy));
    for link in below_root {
        let own = link.extensions();
        if own.maps_any_policy || own.requires_policy && !own.explicit_policies().any(is_common) {
            return Err(link.refusal(Cause::Policy));
        }
    }
    Ok(())
}
