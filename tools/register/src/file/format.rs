//! The format of the file of services. Its keys are named after the options of `register`.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::time::Duration;

use keystead_client::{Check, Endpoint, Identity, Register, Tls};
use keystead_probes::Probe;
use serde::de::{DeserializeSeed, Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::checks::{HealthCheck, Timing, combine};
use crate::values;

/// The environment variable with the host of the entries that have only a port.
pub const HOST_VARIABLE: &str = "KEYSTEAD_REGISTER_HOST";
/// Fields of Consul's service definitions that this format lacks.
const CONSUL_FIELDS: &str = "service id meta check connect weights kind token enable_tag_override \
                             tagged_addresses http tcp grpc args interval name";
const CONSUL_GUIDE: &str = "to convert a service definition of Consul, \
                            see \"Coming from Consul or ZooKeeper\" (docs/consul.md)";

/// The entries of a file, by their service and address.
pub(super) type Entries = BTreeMap<(String, String), Entry>;

/// One endpoint of the file.
pub(super) struct Entry {
    /// What the file says. An entry that says the same after a reload is left alone.
    pub(super) fields: Fields,
    pub(super) register: Register,
    pub(super) check: Option<Check>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a map with the key `services`")]
struct File {
    services: Services,
}

struct Services(Entries);

#[derive(Deserialize, PartialEq)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "a map")]
pub(super) struct Fields {
    #[serde(deserialize_with = "name")]
    name: String,
    #[serde(default, deserialize_with = "address")]
    address: Option<String>,
    #[serde(default, deserialize_with = "port")]
    port: Option<NonZeroU16>,
    #[serde(default)]
    tags: Vec<String>,
    #[serde(default, deserialize_with = "metadata")]
    metadata: Value,
    #[serde(default, deserialize_with = "ttl")]
    ttl: Option<Duration>,
    #[serde(default)]
    checks: Vec<CheckEntry>,
    #[serde(default, deserialize_with = "time")]
    check_interval: Option<Duration>,
    #[serde(default, deserialize_with = "time")]
    check_timeout: Option<Duration>,
    #[serde(default, deserialize_with = "count")]
    failure_threshold: Option<u32>,
    #[serde(default, deserialize_with = "count")]
    success_threshold: Option<u32>,
}

/// A weight is a number however it is written. Of other fields, only the spelling says whether they
/// are one.
#[derive(Deserialize)]
#[serde(expecting = "a map")]
struct Metadata {
    #[serde(default, deserialize_with = "weight")]
    weight: Option<f64>,
    #[serde(flatten)]
    others: serde_json::Map<String, Value>,
}

struct CheckEntry {
    fields: CheckFields,
    test: HealthCheck,
}

#[derive(Deserialize, PartialEq)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "a map")]
struct CheckFields {
    url: Option<String>,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    cacert: Option<PathBuf>,
    server_name: Option<String>,
    #[serde(default)]
    skip_tls_verify: bool,
    cert: Option<PathBuf>,
    key: Option<PathBuf>,
    command: Option<String>,
    program: Option<Vec<String>>,
}

/// # Errors
/// The first error, as `LINE: WHAT`.
pub(super) fn parse(text: &str) -> Result<Entries, String> {
    let parsed = keystead_yaml::from_str::<File>(text);
    let parsed = parsed.map_err(|error| match is_from_consul(text, &error.message) {
        true => format!("{}: {}; {CONSUL_GUIDE}", error.line, error.message),
        false => format!("{}: {}", error.line, error.message),
    })?;
    Ok(parsed.services.0)
}

fn is_from_consul(text: &str, error: &str) -> bool {
    let is_hcl = |line: &str| {
        let start = line.split_once(['{', '=']);
        start.is_some_and(|(name, _)| matches!(name.trim(), "service" | "services"))
    };
    let error = error.to_lowercase();
    let is_refused = |field| error.contains(&format!("unknown field `{field}`"));
    text.lines().any(is_hcl) || CONSUL_FIELDS.split(' ').any(is_refused)
}

/// Completes the addresses of the entries that have only a port.
pub(super) fn with_host(entries: Entries, host: Option<&str>) -> Result<Entries, String> {
    let mut complete = Entries::new();
    for ((name, mut address), mut entry) in entries {
        if entry.fields.port.is_some() {
            let missing = || format!("{name} has only a port; set --host or {HOST_VARIABLE}");
            address.insert_str(0, host.ok_or_else(missing)?);
            entry.register.endpoint.address.clone_from(&address);
        }
        insert(&mut complete, entry)?;
    }
    Ok(complete)
}

fn insert(entries: &mut Entries, entry: Entry) -> Result<(), String> {
    let name = entry.fields.name.clone();
    let address = entry.register.endpoint.address.clone();
    match entries.insert((name.clone(), address.clone()), entry) {
        Some(_) => Err(format!("{address} of {name} is listed twice")),
        None => Ok(()),
    }
}

impl<'de> Deserialize<'de> for Services {
    /// A file that was cut off after `services:` must not withdraw everything, so nothing is not an
    /// empty list here.
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Services, D::Error> {
        from.deserialize_any(Services(Entries::new()))
    }
}

impl<'de> Visitor<'de> for Services {
    type Value = Services;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a list whose entries begin with `- name:`")
    }

    fn visit_unit<E: Error>(self) -> Result<Services, E> {
        Err(E::custom("the list is missing; write `[]` for no services"))
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut list: A) -> Result<Services, A::Error> {
        while list.next_element_seed(&mut self)?.is_some() {}
        Ok(self)
    }
}

/// Reads one more entry. An error in here gets the line of that entry.
impl<'de> DeserializeSeed<'de> for &mut Services {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        let fields = Fields::deserialize(from)?;
        let entry = Entry::new(fields).map_err(Error::custom)?;
        insert(&mut self.0, entry).map_err(Error::custom)
    }
}

impl Entry {
    fn new(fields: Fields) -> Result<Entry, String> {
        let address = match (&fields.address, fields.port) {
            (Some(address), None) => address.clone(),
            (None, Some(port)) => format!(":{port}"),
            (None, None) => return Err("missing field `address` or `port`".to_owned()),
            _ => {
                return Err(format!(
                    "give either `address: HOST:PORT` or `port`; {CONSUL_GUIDE}"
                ));
            }
        };
        let endpoint = Endpoint {
            address,
            metadata: fields.metadata.clone(),
        };
        let endpoint = endpoint.with_tags(&fields.tags).map_err(|it| it.message)?;
        let mut register = Register::new(fields.name.clone(), endpoint);
        register.ttl = fields.ttl.unwrap_or(register.ttl);
        let timing = Timing {
            interval: fields.check_interval,
            timeout: fields.check_timeout,
            failure_threshold: fields.failure_threshold,
            success_threshold: fields.success_threshold,
        };
        if fields.checks.is_empty() && timing != Timing::default() {
            return Err("the timing of checks is given, but no `checks`".to_owned());
        }
        let tests = fields.checks.iter().map(|check| check.test.clone());
        Ok(Entry {
            check: combine(tests.collect(), timing),
            register,
            fields,
        })
    }
}

impl<'de> Deserialize<'de> for CheckEntry {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<CheckEntry, D::Error> {
        let fields = CheckFields::deserialize(from)?;
        let test = fields.test().map_err(Error::custom)?;
        Ok(CheckEntry { fields, test })
    }
}

impl PartialEq for CheckEntry {
    fn eq(&self, other: &CheckEntry) -> bool {
        self.fields == other.fields
    }
}

impl CheckFields {
    fn test(&self) -> Result<HealthCheck, String> {
        let tls = self.tls()?;
        if self.url.is_none() && (tls != Tls::default() || !self.headers.is_empty()) {
            return Err("only a check with a `url` can have headers and TLS options".to_owned());
        }
        match (&self.url, &self.command, self.program.as_deref()) {
            (Some(url), None, None) => {
                let mut headers = self.headers.iter();
                let probe = Probe::with_tls(url, &tls).and_then(|probe| {
                    headers.try_fold(probe, |probe, (name, value)| probe.with_header(name, value))
                });
                probe
                    .map(HealthCheck::Url)
                    .map_err(|error| error.to_string())
            }
            (None, Some(script), None) => Ok(HealthCheck::Script(values::script(script)?)),
            (None, None, Some([program, arguments @ ..])) => {
                Ok(HealthCheck::Program(program.clone(), arguments.to_vec()))
            }
            _ => Err("a check needs exactly one of `url`, `command` and `program`".to_owned()),
        }
    }

    fn tls(&self) -> Result<Tls, &'static str> {
        if self.cert.is_some() != self.key.is_some() {
            return Err("`cert` and `key` need each other");
        }
        let identity = self.cert.clone().zip(self.key.clone());
        Ok(Tls {
            ca: self.cacert.clone(),
            identity: identity.map(|(certificate, key)| Identity { certificate, key }),
            server_name: self.server_name.clone(),
            dangerously_skip_verify: self.skip_tls_verify,
        })
    }
}

fn name<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    parsed(from, values::service)
}

fn address<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    parsed(from, values::address).map(Some)
}

fn port<'de, D: Deserializer<'de>>(from: D) -> Result<Option<NonZeroU16>, D::Error> {
    parsed(from, |text| {
        text.parse()
            .map_err(|_| "expected a number from 1 to 65535")
    })
    .map(Some)
}

fn metadata<'de, D: Deserializer<'de>>(from: D) -> Result<Value, D::Error> {
    let Metadata { weight, mut others } = Metadata::deserialize(from)?;
    if let Some(weight) = weight {
        let whole = Some(weight as u64).filter(|whole| *whole as f64 == weight);
        others.insert(
            "weight".to_owned(),
            whole.map_or(weight.into(), Value::from),
        );
    }
    values::metadata(others.into()).map_err(Error::custom)
}

fn weight<'de, D: Deserializer<'de>>(from: D) -> Result<Option<f64>, D::Error> {
    f64::deserialize(from)
        .map(Some)
        .map_err(|_| Error::custom("it must be a number"))
}

fn ttl<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
    parsed(from, values::ttl).map(Some)
}

fn time<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
    parsed(from, values::time).map(Some)
}

fn count<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u32>, D::Error> {
    parsed(from, values::count).map(Some)
}

/// Parses the text that the file has for a single value.
fn parsed<'de, D: Deserializer<'de>, T, E: Display>(
    from: D,
    parse: fn(&str) -> Result<T, E>,
) -> Result<T, D::Error> {
    parse(&String::deserialize(from)?).map_err(Error::custom)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const START: &str = "services:\n- name: db\n  address: db:1\n- name: api\n  address: a:1\n";

    #[test]
    fn an_error_is_named_with_its_line() {
        for (rest, line, cause) in [
            ("  adress: a:1", 6, "unknown field `adress`"),
            ("  port: 80", 4, "either"),
            ("- {name: web, port: 0}", 6, "from 1 to 65535"),
            ("  ttl: 0", 6, "a second or more"),
            ("  tags: primary", 6, "expected a sequence"),
            (
                "  metadata: {weight: heavy}",
                6,
                "weight: it must be a number",
            ),
            ("  metadata: {weight: -1}", 6, "`weight` must be a number"),
            ("  metadata:\n    version: 1.10", 7, "\"1.10\" for a string"),
            ("  checks:\n  - command: ! test -e paused", 7, "in quotes"),
            ("  check-interval: 5", 6, "with its unit"),
            ("  check-interval: 5s", 4, "no `checks`"),
            ("  address: a:2", 6, "`address` occurs twice"),
            (
                "  checks:\n  - url: tcp://a:1\n  - url: /health",
                8,
                "must begin with http://",
            ),
            ("  checks:\n  - http: http://a", 7, "unknown field `http`"),
            (
                "  checks:\n  - {url: 'tcp://a:1', headers: {A: b}}",
                7,
                "no headers",
            ),
            (
                "  checks:\n  - {url: 'http://a', command: b}",
                7,
                "exactly one",
            ),
            ("  checks:\n  - command: ' '", 7, "is empty"),
            (
                "  checks:\n  - {url: 'https://a', cacert: no.pem}",
                7,
                "no.pem",
            ),
            ("- name: web", 6, "missing field `address`"),
            ("- name: web\n  address: 0.0.0.0:80", 7, "specifies no host"),
            ("- name: web/\n  address: a:1", 6, "slash"),
            ("- name: db\n  address: db:1", 6, "listed twice"),
            ("\tttl: 5s", 6, "tab character"),
        ] {
            let error = parse(&format!("{START}{rest}\n")).err().expect(rest);
            assert!(
                error.starts_with(&format!("{line}: ")) && error.contains(cause),
                "{rest}: {error}"
            );
        }
    }

    #[test]
    fn a_port_is_completed_with_the_host() {
        let text = format!("{START}- {{name: api, port: 1}}");
        let on = |host| with_host(parse(&text).expect("it is valid"), host);
        let entries = on(Some("b")).expect("it is valid");
        let addresses = entries.values().map(|it| &it.register.endpoint.address);
        assert_eq!(Vec::from_iter(addresses), ["a:1", "b:1", "db:1"]);
        assert!(on(None).is_err_and(|it| it.contains("--host")));
        assert!(on(Some("a")).is_err_and(|it| it.contains("listed twice")));
    }

    #[test]
    fn only_a_file_of_consul_is_referred_to_the_guide() {
        for (text, is_consul) in [
            ("service {\n  name = \"web\"\n}", true),
            (r#"{"service": {"name": "web", "port": 80}}"#, true),
            (
                r#"{"services": [{"id": "a", "name": "web", "port": 80}]}"#,
                true,
            ),
            ("services: [{name: web}]", false),
        ] {
            let error = parse(text).err().expect(text);
            assert_eq!(error.contains(CONSUL_GUIDE), is_consul, "{error}");
        }
    }

    #[test]
    fn only_an_explicit_list_may_be_empty() {
        for text in ["", "# nothing", "services:", "- name: api"] {
            assert!(parse(text).is_err(), "{text}");
        }
        assert!(parse("services: []").expect("it is valid").is_empty());
    }

    #[test]
    fn tags_stay_the_text_that_the_file_has() {
        let entries = parse(&format!(
            "{START}  tags: [1.10, no, 007]\n  metadata: {{weight: 2}}"
        ));
        let entries = entries.expect("it is valid");
        let api = &entries[&("api".to_owned(), "a:1".to_owned())];
        let expected = json!({"tags": ["1.10", "no", "007"], "weight": 2});
        assert_eq!(api.register.endpoint.metadata, expected);
    }

    #[test]
    fn entries_and_metadata_can_be_merged() {
        let text = "services:
            - &first {name: api, address: 'a:1', ttl: 5, metadata: &common {zone: a, weight: 0.50}}
            - {address: 'b:1', <<: *first, metadata: {<<: *common, zone: b}}";
        let entries = parse(text).expect("it is valid");
        let second = &entries[&("api".to_owned(), "b:1".to_owned())].register;
        assert_eq!(second.ttl, Duration::from_secs(5));
        assert_eq!(
            second.endpoint.metadata,
            json!({"zone": "b", "weight": 0.5})
        );
    }

    #[test]
    fn the_example_of_the_debian_package_is_valid() {
        let example = include_str!("../../../../packaging/debian/services.yaml");
        assert!(parse(example).expect("it is valid").is_empty());
        let enabled = example
            .replace("\nservices: []", "\nservices:")
            .replace("\n#  ", "\n  ");
        assert_eq!(parse(&enabled).expect("it is valid").len(), 2);
    }
}
