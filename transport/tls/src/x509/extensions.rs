//! The extensions of a certificate that decide what it may be used for. An extension that Go
//! decodes must be whole; damage inside the others is ignored.

use std::collections::HashSet;

use super::element::{BIT_STRING, BOOLEAN, Element, INTEGER, OCTET_STRING};
use super::name_constraints::NameConstraints;
use super::names::AlternativeName;
use super::refusal::{Cause, malformed};

const ANY_POLICY: &str = "2.5.29.32.0";
const ANY_USAGE: &str = "2.5.29.37.0";
const SERVER_USAGE: &str = "1.3.6.1.5.5.7.3.1";
const CLIENT_USAGE: &str = "1.3.6.1.5.5.7.3.2";
/// The tag of the extensions in the signed part of a certificate.
const EXTENSIONS: u8 = 0xa3;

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

    /// Reads the extensions in the signed part of a certificate.
    pub(super) fn parse(signed: &[u8]) -> Result<Self, Cause> {
        let all = listed(signed).ok_or_else(|| malformed("its list of extensions is invalid"))?;
        let mut extensions = Self::NONE;
        let mut seen = HashSet::new();
        for extension in &all {
            let oid = &extension.oid;
            if !seen.insert(oid) {
                return Err(malformed(format!("it has the extension {oid} twice")));
            }
            let is_understood = extensions.add(extension).ok_or_else(|| {
                malformed(format!(
                    "its extension {oid} is invalid or must not be critical"
                ))
            })?;
            if extension.is_critical && !is_understood {
                extensions.unsupported_critical = Some(oid.clone());
            }
        }
        Ok(extensions)
    }

    /// Returns whether the extension was understood, or None if it is invalid.
    fn add(&mut self, extension: &Extension<'_>) -> Option<bool> {
        let value = || Element::single(extension.value);
        let uncritical = || value().filter(|_| !extension.is_critical);
        match extension.oid.as_str() {
            "2.5.29.14" => uncritical()?.tagged(OCTET_STRING).map(drop)?,
            "2.5.29.15" => self.add_key_usage(value()?)?,
            "2.5.29.17" => {
                self.names = AlternativeName::parse_all(value()?)?;
                return Some(!self.names.is_empty());
            }
            "2.5.29.19" => self.add_basic_constraints(value()?)?,
            "2.5.29.30" => {
                let constraints = NameConstraints::parse(value()?)?;
                return Some(self.name_constraints.insert(constraints).is_understood);
            }
            "2.5.29.31" => check_distribution_points(value()?)?,
            "2.5.29.32" => self.add_policies(value()?)?,
            "2.5.29.33" => self.add_policy_mappings(value()?)?,
            "2.5.29.35" => uncritical()?.sequence().map(drop)?,
            "2.5.29.36" => self.add_policy_constraints(value()?)?,
            "2.5.29.37" => self.add_extended_key_usage(value()?)?,
            "2.5.29.54" => value().filter(|it| it.tag == INTEGER)?.count().map(drop)?,
            "1.3.6.1.5.5.7.1.1" => check_authority_access(uncritical()?)?,
            _ => return Some(false),
        }
        Some(true)
    }

    fn add_key_usage(&mut self, value: Element<'_>) -> Option<()> {
        const KEY_CERT_SIGN: u8 = 0x04;
        let (&unused, bits) = value.tagged(BIT_STRING)?.split_first()?;
        let padding = bits.last().map_or(0, |last| last.trailing_zeros().min(7));
        let byte = |at: usize| bits.get(at).copied().unwrap_or(0);
        // Nine usages are defined. A key with none of them may do everything.
        let has_none = byte(0) == 0 && byte(1) < 0x80;
        self.signs_certificates = has_none || byte(0) & KEY_CERT_SIGN != 0;
        (u32::from(unused) <= padding).then_some(())
    }

    fn add_basic_constraints(&mut self, value: Element<'_>) -> Option<()> {
        let [is_authority, path_length] = value.fields([BOOLEAN, INTEGER])?;
        self.is_authority = is_authority.map_or(Some(false), Element::boolean)?;
        if let Some(path_length) = path_length {
            self.path_length = Some(path_length.count()?);
        }
        Some(())
    }

    fn add_extended_key_usage(&mut self, value: Element<'_>) -> Option<()> {
        let usages = value.sequence()?.into_iter().map(Element::identifier);
        let usages: Vec<_> = usages.collect::<Option<_>>()?;
        let permits =
            |wanted| usages.is_empty() || usages.iter().any(|it| it == wanted || it == ANY_USAGE);
        self.for_clients = permits(CLIENT_USAGE);
        self.for_servers = permits(SERVER_USAGE);
        Some(())
    }

    fn add_policies(&mut self, value: Element<'_>) -> Option<()> {
        for policy in value.sequence()? {
            self.policies.push(policy.sequence()?.first()?.policy()?);
        }
        let different: HashSet<_> = self.policies.iter().collect();
        (different.len() == self.policies.len()).then_some(())
    }

    fn add_policy_mappings(&mut self, value: Element<'_>) -> Option<()> {
        self.maps_policies = true;
        for mapping in value.sequence()? {
            let [from, to] = mapping.sequence()?[..] else {
                return None;
            };
            let mapped = [from.policy()?, to.policy()?];
            self.maps_any_policy |= mapped.iter().any(|policy| policy == ANY_POLICY);
        }
        Some(())
    }

    fn add_policy_constraints(&mut self, value: Element<'_>) -> Option<()> {
        let [required, inhibited] = value.fields([0x80, 0x81])?;
        self.requires_policy = required.is_some();
        let mut counts = [required, inhibited].into_iter().flatten();
        counts.try_for_each(|it| it.count().map(drop))
    }

    /// Returns the policies without the one that stands for all.
    pub(super) fn explicit_policies(&self) -> impl Iterator<Item = &String> {
        self.policies.iter().filter(|policy| *policy != ANY_POLICY)
    }
}

/// An entry of a certificate's list of extensions.
struct Extension<'a> {
    oid: String,
    is_critical: bool,
    value: &'a [u8],
}

fn listed(signed: &[u8]) -> Option<Vec<Extension<'_>>> {
    let fields = Element::single(signed)?.sequence()?;
    let Some(list) = fields.iter().find_map(|field| field.tagged(EXTENSIONS)) else {
        return Some(Vec::new());
    };
    let all = Element::single(list)?.sequence()?.into_iter().map(|entry| {
        let (oid, is_critical, value) = match entry.sequence()?[..] {
            [oid, value] => (oid, false, value),
            [oid, critical, value] if critical.tag == BOOLEAN => (oid, critical.boolean()?, value),
            _ => return None,
        };
        Some(Extension {
            oid: oid.identifier()?,
            is_critical,
            value: value.tagged(OCTET_STRING)?,
        })
    });
    all.collect()
}

/// No list is fetched from these addresses, but Go refuses a point that has a relative name.
fn check_distribution_points(value: Element<'_>) -> Option<()> {
    value
        .sequence()?
        .into_iter()
        .try_for_each(|point| match point.fields([0xa0, 0x81, 0xa2])? {
            [Some(name), ..] => {
                Element::all(Element::single(name.content)?.tagged(0xa0)?).map(drop)
            }
            _ => Some(()),
        })
}

fn check_authority_access(value: Element<'_>) -> Option<()> {
    let mut accesses = value.sequence()?.into_iter();
    accesses.try_for_each(|access| access.sequence()?.first()?.identifier().map(drop))
}
