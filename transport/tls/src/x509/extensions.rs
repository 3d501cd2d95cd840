//! The extensions of a certificate that decide what it may be used for.

use std::collections::HashSet;

use x509_parser::extensions::{
    DistributionPointName, ExtendedKeyUsage, ParsedExtension, X509Extension,
};

use super::name_constraints::NameConstraints;
use super::names::AlternativeName;
use super::refusal::{Cause, malformed};

const ANY_POLICY: &str = "2.5.29.32.0";
/// The extensions that Go decodes. It ignores damage in others.
const DECODED: [&str; 13] = [
    "2.5.29.14",
    "2.5.29.15",
    "2.5.29.17",
    "2.5.29.19",
    "2.5.29.30",
    "2.5.29.31",
    "2.5.29.32",
    "2.5.29.33",
    "2.5.29.35",
    "2.5.29.36",
    "2.5.29.37",
    "2.5.29.54",
    "1.3.6.1.5.5.7.1.1",
];

/// The side of a connection that shows a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Client,
    Server,
}

#[derive(Debug)]
pub(super) struct Extensions {
    pub(super) is_authority: bool,
    pub(super) signs_certificates: bool,
    pub(super) path_length: Option<u32>,
    pub(super) for_clients: bool,
    pub(super) for_servers: bool,
    pub(super) names: Vec<AlternativeName>,
    pub(super) name_constraints: Option<NameConstraints>,
    pub(super) policies: Vec<String>,
    pub(super) requires_policy: bool,
    pub(super) maps_policies: bool,
    pub(super) maps_any_policy: bool,
    /// The identifier of a critical extension that is not understood.
    pub(super) unsupported_critical: Option<String>,
}

impl Extensions {
    pub(super) const NONE: Self = Self {
        is_authority: false,
        signs_certificates: true,
        path_length: None,
        for_clients: true,
        for_servers: true,
        names: Vec::new(),
        name_constraints: None,
        policies: Vec::new(),
        requires_policy: false,
        maps_policies: false,
        maps_any_policy: false,
        unsupported_critical: None,
    };

    pub(super) fn parse(all: &[X509Extension<'_>]) -> Result<Self, Cause> {
        let mut extensions = Self::NONE;
        let mut seen = HashSet::new();
        for extension in all {
            let oid = extension.oid.to_id_string();
            if !seen.insert(&extension.oid) {
                return Err(malformed(format!("it has the extension {oid} twice")));
            }
            let is_understood = DECODED.contains(&oid.as_str())
                && extensions.add(extension).ok_or_else(|| {
                    malformed(format!(
                        "its extension {oid} is invalid or must not be critical"
                    ))
                })?;
            if extension.critical && !is_understood {
                extensions.unsupported_critical = Some(oid);
            }
        }
        Ok(extensions)
    }

    /// Returns whether the extension was understood, or None if it is invalid.
    fn add(&mut self, extension: &X509Extension<'_>) -> Option<bool> {
        match extension.parsed_extension() {
            ParsedExtension::BasicConstraints(constraints) => {
                self.is_authority = constraints.ca;
                self.path_length = constraints.path_len_constraint;
            }
            ParsedExtension::KeyUsage(usage) => {
                self.signs_certificates = usage.flags == 0 || usage.key_cert_sign();
            }
            ParsedExtension::ExtendedKeyUsage(usage) => {
                let any = usage.any || is_empty(usage);
                self.for_clients = any || usage.client_auth;
                self.for_servers = any || usage.server_auth;
            }
            ParsedExtension::SubjectAlternativeName(names) => {
                self.names = AlternativeName::parse_all(&names.general_names)?;
                return Some(!self.names.is_empty());
            }
            ParsedExtension::NameConstraints(constraints) => {
                let constraints = NameConstraints::parse(constraints)?;
                return Some(self.name_constraints.insert(constraints).is_understood);
            }
            ParsedExtension::CertificatePolicies(policies) => {
                self.policies = policies
                    .iter()
                    .map(|it| it.policy_id.to_id_string())
                    .collect();
                let different: HashSet<_> = self.policies.iter().collect();
                return (different.len() == policies.len()).then_some(true);
            }
            ParsedExtension::PolicyConstraints(constraints) => {
                self.requires_policy = constraints.require_explicit_policy.is_some();
            }
            ParsedExtension::PolicyMappings(all) => {
                let mappings = all.mappings.iter();
                let mut mapped =
                    mappings.flat_map(|it| [&it.issuer_domain_policy, &it.subject_domain_policy]);
                self.maps_policies = true;
                self.maps_any_policy = mapped.any(|policy| policy.to_id_string() == ANY_POLICY);
            }
            ParsedExtension::CRLDistributionPoints(points) => {
                let mut names = points
                    .iter()
                    .filter_map(|it| it.distribution_point.as_ref());
                return names
                    .all(|name| matches!(name, DistributionPointName::FullName(_)))
                    .then_some(true);
            }
            ParsedExtension::SubjectKeyIdentifier(_)
            | ParsedExtension::AuthorityKeyIdentifier(_)
            | ParsedExtension::AuthorityInfoAccess(_) => {
                return (!extension.critical).then_some(true);
            }
            ParsedExtension::InhibitAnyPolicy(_) => {}
            _ => return None,
        }
        Some(true)
    }

    /// Returns the policies without the one that stands for all.
    pub(super) fn explicit_policies(&self) -> impl Iterator<Item = &String> {
        self.policies.iter().filter(|policy| *policy != ANY_POLICY)
    }
}

fn is_empty(usage: &ExtendedKeyUsage<'_>) -> bool {
    let known = [
        usage.server_auth,
        usage.client_auth,
        usage.code_signing,
        usage.email_protection,
        usage.time_stamping,
        usage.ocsp_signing,
    ];
    !known.contains(&true) && usage.other.is_empty()
}
