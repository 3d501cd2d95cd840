//! The names below the domain: how a service is spelled in DNS, and what the name in a query stands
//! for.
//!
//! ```text
//!   api.shop.keystead          the service shop/api      path "shop.api."
//!   _api._tcp.shop.keystead    its SRV records           the same path
//!   v2.api.shop.keystead       shop/api/v2, or else the endpoints of shop/api with the tag v2
//!   _api._v2.shop.keystead     their SRV records, as Consul spells them
//!   10-0-0-1.addr.keystead     the address 10.0.0.1, as the target of an SRV record
//! ```
//!
//! A path has the labels below the domain from the top down, in lower case, each followed by a dot.
//! So the paths below a name begin with that name's path.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use hickory_server::proto::rr::Name;
use keystead_client::host_name::{BadName, MAX_NAME_BYTES, check_label, check_name};

/// The label below which every IP address has a name.
const ADDRESSES: &str = "addr";
/// The most that the name of an address adds to the domain.
const ADDRESS_NAME_BYTES: usize = "ffff-ffff-ffff-ffff-ffff-ffff-ffff-ffff.addr.".len();

/// The domain for which a nameserver is authoritative, such as `keystead` or
/// `services.example.com`.
#[derive(Clone, Debug)]
pub struct Domain {
    /// In lower case, without the final dot.
    text: String,
    name: Name,
    addresses: Name,
}

/// What the name in a query stands for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Subject {
    /// A name outside the domain.
    Foreign,
    /// The domain itself.
    Apex,
    /// The service or the tag with this path.
    Service(String),
    /// `_name._tcp` or `_name._tag`: the SRV records of the service or tag with this path.
    Srv(String),
    /// `_tcp` or `_tag`: the parent of such names, for the services below this path.
    Protocol(String),
    /// An IP address.
    Address(IpAddr),
    /// A name in the domain that no service can have.
    Nothing,
}

impl FromStr for Domain {
    type Err = BadName;

    fn from_str(text: &str) -> Result<Domain, BadName> {
        let text = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
        check_name(&text, MAX_NAME_BYTES - ADDRESS_NAME_BYTES)?;
        Ok(Domain {
            name: absolute(&text),
            addresses: absolute(&format!("{ADDRESSES}.{text}")),
            text,
        })
    }
}

impl fmt::Display for Domain {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

impl Domain {
    pub(crate) fn name(&self) -> &Name {
        &self.name
    }

    /// Whether a checked host name lies in the domain.
    pub(crate) fn contains(&self, host_name: &str) -> bool {
        self.name.zone_of(&absolute(host_name))
    }

    /// The path of a service. Its slashes nest from the left, and its dots from the right, as in
    /// any host name.
    pub(crate) fn path_of(&self, service: &str) -> Result<String, BadName> {
        let labels = service.split('/').flat_map(|part| part.rsplit('.'));
        let mut path = labels.collect::<Vec<_>>().join(".");
        check_name(&path, MAX_NAME_BYTES - self.text.len() - 1)?;
        path.make_ascii_lowercase();
        path.push('.');
        match address_at(&path) {
            Some(_) => Err(BadName::Reserved),
            None => Ok(path),
        }
    }

    /// The name that resolves to `address`.
    pub(crate) fn name_of(&self, address: IpAddr) -> Name {
        let label = match address {
            IpAddr::V4(address) => address.to_string().replace('.', "-"),
            // Without `::`, because a label must not begin or end with a hyphen.
            IpAddr::V6(address) => address.segments().map(|it| format!("{it:x}")).join("-"),
        };
        let name = self.addresses.prepend_label(label.as_bytes());
        name.expect("a domain leaves room for the name of an address")
    }

    /// What `name` stands for, whatever its case.
    pub(crate) fn subject(&self, name: &Name) -> Subject {
        let mut labels = name.iter().rev();
        let mut matches = |own| labels.next().is_some_and(|it| it.eq_ignore_ascii_case(own));
        if !self.name.iter().rev().all(&mut matches) {
            return Subject::Foreign;
        }
        let mut path = String::with_capacity(name.len());
        while let Some(label) = labels.next() {
            if let [b'_', tag @ ..] = label {
                let is_protocol =
                    tag.eq_ignore_ascii_case(b"tcp") || tag.eq_ignore_ascii_case(b"udp");
                return match (labels.next(), labels.next()) {
                    (None, _) => Subject::Protocol(path),
                    (Some([b'_', service @ ..]), None) => extend(path, service)
                        .and_then(|it| {
                            if is_protocol {
                                Some(it)
                            } else {
                                extend(it, tag)
                            }
                        })
                        .map_or(Subject::Nothing, Subject::Srv),
                    _ => Subject::Nothing,
                };
            }
            match extend(path, label) {
                Some(longer) => path = longer,
                None => return Subject::Nothing,
            }
        }
        match address_at(&path) {
            Some(address) => Subject::Address(address),
            None if path.is_empty() => Subject::Apex,
            None => Subject::Service(path),
        }
    }
}

/// The path of the parent, and the last label.
pub(crate) fn split_path(path: &str) -> (&str, &str) {
    let path = path.trim_end_matches('.');
    path.split_at(path.rfind('.').map_or(0, |dot| dot + 1))
}

/// Each way to read a path as that of a service and that of its tag, the longest service first.
pub(crate) fn tag_splits(path: &str) -> impl Iterator<Item = (&str, &str)> {
    let dots = path.rmatch_indices('.').skip(1);
    dots.map(|(dot, _)| path.split_at(dot + 1))
}

/// What a tag adds to the path of its service: `2.v1.` for `v1.2`. `None` if DNS cannot spell it.
pub(crate) fn tag_path(tag: &str) -> Option<String> {
    check_name(tag, MAX_NAME_BYTES).ok()?;
    Some(
        tag.rsplit('.')
            .map(|it| it.to_ascii_lowercase() + ".")
            .collect(),
    )
}

/// Whether the names of addresses lie directly below `path`.
pub(crate) fn has_addresses_below(path: &str) -> bool {
    path.strip_suffix('.') == Some(ADDRESSES)
}

/// The absolute form of a name that was checked.
pub(crate) fn absolute(name: &str) -> Name {
    let labels = name.split_terminator('.').map(str::as_bytes);
    Name::from_labels(labels).expect("the name was checked")
}

/// Adds a label of a query to a path. On the wire a label may hold any bytes, even dots.
fn extend(mut path: String, label: &[u8]) -> Option<String> {
    let label = str::from_utf8(label).ok()?;
    check_label(label).ok()?;
    path.extend(label.chars().map(|it| it.to_ascii_lowercase()));
    path.push('.');
    Some(path)
}

fn address_at(path: &str) -> Option<IpAddr> {
    let (parent, label) = path.strip_suffix('.')?.split_once('.')?;
    if parent != ADDRESSES || label.contains('.') {
        return None;
    }
    let parse = |separator| label.replace('-', separator).parse().ok();
    parse(".").or_else(|| parse(":"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn domain() -> Domain {
        "SD.example.".parse().expect("a domain")
    }

    #[test]
    fn a_service_has_a_path_or_a_reason() {
        let (longest_label, long_label) = ("a".repeat(63), "a".repeat(64));
        let (longest, long) = ("a/".repeat(120) + "ab", "a/".repeat(120) + "abc");
        for (service, expected) in [
            ("api", Ok("api.")),
            ("shop/Cart_v-2", Ok("shop.cart_v-2.")),
            ("shop/api.v2", Ok("shop.v2.api.")),
            ("addr", Ok("addr.")),
            (&longest_label, Ok(&(longest_label.clone() + "."))),
            (&longest, Ok(&(longest.replace('/', ".") + "."))),
            ("", Err(BadName::Empty)),
            ("shop//api", Err(BadName::Empty)),
            ("api.", Err(BadName::Empty)),
            ("my api", Err(BadName::Character(' '))),
            ("café", Err(BadName::Character('é'))),
            ("*", Err(BadName::Character('*'))),
            ("_tcp/_api", Err(BadName::Beginning('_'))),
            (&long_label, Err(BadName::LongLabel)),
            (&long, Err(BadName::LongName(242))),
            ("addr/10-0-0-1", Err(BadName::Reserved)),
        ] {
            let expected = expected.map(str::to_owned);
            assert_eq!(domain().path_of(service), expected, "{service}");
        }
    }

    #[test]
    fn each_name_has_one_meaning() {
        let path = str::to_owned;
        for (name, expected) in [
            ("example", Subject::Foreign),
            ("api.xsd.example", Subject::Foreign),
            ("sd.EXAMPLE", Subject::Apex),
            ("Api.shop.sd.example", Subject::Service(path("shop.api."))),
            ("_api._TCP.shop.sd.example", Subject::Srv(path("shop.api."))),
            ("_api._udp.sd.example", Subject::Srv(path("api."))),
            ("_tcp.shop.sd.example", Subject::Protocol(path("shop."))),
            (
                "_api._V2.shop.sd.example",
                Subject::Srv(path("shop.api.v2.")),
            ),
            ("_v2.shop.sd.example", Subject::Protocol(path("shop."))),
            ("_api._.sd.example", Subject::Nothing),
            ("api._tcp.sd.example", Subject::Nothing),
            ("a._api._tcp.sd.example", Subject::Nothing),
            ("_._tcp.sd.example", Subject::Nothing),
            ("*.sd.example", Subject::Nothing),
            (
                "1-2-3.addr.sd.example",
                Subject::Service(path("addr.1-2-3.")),
            ),
        ] {
            assert_eq!(domain().subject(&absolute(name)), expected, "{name}");
        }
        let dot_in_label = domain().name().prepend_label(&b"shop.api"[..]);
        let dot_in_label = dot_in_label.expect("a label may hold any bytes");
        assert_eq!(domain().subject(&dot_in_label), Subject::Nothing);
    }

    #[test]
    fn the_name_of_an_address_leads_back_to_it_in_the_longest_domain() {
        let longest = "a.".repeat(103) + "ab";
        let too_long = format!("{longest}c").parse::<Domain>();
        assert_eq!(too_long.err(), Some(BadName::LongName(208)));
        let domain: Domain = longest.parse().expect("a domain");
        for address in ["10.0.0.1", "::1", "fd00::", &["ffff"; 8].join(":")] {
            let address = address.parse().expect("an address");
            let name = domain.name_of(address);
            assert_eq!(domain.subject(&name), Subject::Address(address), "{name}");
        }
    }
}
