//! The records that answer a question, made from the catalog. It asks no other server.

use std::collections::HashSet;
use std::net::IpAddr;

use hickory_server::proto::op::ResponseCode;
use hickory_server::proto::rr::rdata::{CNAME, NS, SOA, SRV};
use hickory_server::proto::rr::{Name, RData, Record, RecordType};
use keystead_location::{Host, MAX_NAME_BYTES, check_name};

use crate::domain::{Domain, Subject, absolute, has_addresses_below};
use crate::registry::{Catalog, Service};

/// How many aliases inside the domain one answer follows. The client may follow further ones itself.
const MAX_ALIASES: usize = 8;
/// The SOA record's times for secondary servers. There are none, because the zone cannot be transferred.
const REFRESH_SECS: i32 = 3600;
const RETRY_SECS: i32 = 600;
const EXPIRE_SECS: i32 = 86_400;

/// The settings of the domain's records.
pub(crate) struct Zone {
    domain: Domain,
    ttl_secs: u32,
    /// The name of this server.
    server: Name,
}

/// The code and the three sections of a response.
#[derive(Default)]
pub(super) struct Answer {
    pub code: ResponseCode,
    pub records: Vec<Record>,
    /// Set in a negative answer, where it tells caches how long to keep it.
    pub soa: Option<Record>,
    pub additionals: Vec<Record>,
}

/// What a client asks for.
#[derive(Clone, Copy)]
pub(super) struct Question<'a> {
    pub name: &'a Name,
    pub kind: RecordType,
    /// A number of records that surely does not fit into the response. No more are made.
    pub limit: usize,
}

impl Answer {
    pub(super) fn error(code: ResponseCode) -> Answer {
        Answer {
            code,
            ..Answer::default()
        }
    }
}

impl Zone {
    /// A zone whose server listens on `address`.
    pub(crate) fn new(domain: Domain, ttl_secs: u32, address: IpAddr) -> Zone {
        let server = if address.is_unspecified() {
            machine_name()
        } else {
            domain.name_of(address)
        };
        Zone {
            domain,
            ttl_secs,
            server,
        }
    }

    pub(super) fn answer(&self, catalog: &Catalog, question: Question<'_>) -> Answer {
        match self.domain.subject(question.name) {
            Subject::Foreign => Answer::error(ResponseCode::Refused),
            // NXDOMAIN would tell clients that their service is gone.
            _ if catalog.freshness.is_loading() => Answer::error(ResponseCode::ServFail),
            subject => {
                let mut answer = Answer::default();
                self.add(catalog, question, &subject, &mut answer);
                answer
            }
        }
    }

    /// Adds the records of one name to `answer`, which holds the aliases that led to that name.
    fn add(&self, catalog: &Catalog, question: Question, subject: &Subject, answer: &mut Answer) {
        let Some(data) = self.data(catalog, question, subject) else {
            answer.code = ResponseCode::NXDomain;
            answer.soa = Some(self.record(self.domain.name(), self.soa(catalog)));
            return;
        };
        match data.as_slice() {
            [] => answer.soa = Some(self.record(self.domain.name(), self.soa(catalog))),
            [RData::CNAME(alias)] => self.add_alias(catalog, question, &alias.0, answer),
            _ => {
                answer.additionals = self.addresses_of_targets(&data);
                let records = data.into_iter().map(|it| self.record(question.name, it));
                answer.records.extend(records);
            }
        }
    }

    fn add_alias(&self, catalog: &Catalog, question: Question, target: &Name, answer: &mut Answer) {
        // With a TTL, a cache would follow the alias for SRV queries too, and miss the service's own records.
        let alias = RData::CNAME(CNAME(target.clone()));
        let aliases = &mut answer.records;
        aliases.push(Record::from_rdata(question.name.clone(), 0, alias));
        let is_last = aliases.len() == MAX_ALIASES || aliases.iter().any(|it| it.name == *target);
        let subject = self.domain.subject(target);
        if !is_last && subject != Subject::Foreign && question.kind != RecordType::CNAME {
            let next = Question {
                name: target,
                ..question
            };
            self.add(catalog, next, &subject, answer);
        }
    }

    /// The data of the name's records of the wanted type; `None` if the name does not exist. `ANY` gets one type, as
    /// RFC 8482 allows.
    fn data(&self, catalog: &Catalog, question: Question, subject: &Subject) -> Option<Vec<RData>> {
        use RecordType::{ANY, NS as NAME_SERVER, SOA as AUTHORITY, SRV as SERVICE};
        match (subject, question.kind) {
            (Subject::Foreign | Subject::Nothing, _) => None,
            (Subject::Apex, AUTHORITY | ANY) => Some(vec![self.soa(catalog)]),
            (Subject::Apex, NAME_SERVER) => Some(vec![RData::NS(NS(self.server.clone()))]),
            (Subject::Apex, _) => Some(Vec::new()),
            (Subject::Address(address), kind) => {
                let data = RData::from(*address);
                let is_wanted = kind == data.record_type() || kind == ANY;
                Some(Vec::from_iter(is_wanted.then_some(data)))
            }
            (Subject::Protocol(path), _) => catalog.has_path(path).then(Vec::new),
            (Subject::Srv(path), SERVICE | ANY) => Some(self.srv(catalog.at(path)?, question)),
            (Subject::Srv(path), _) => catalog.at(path).map(|_| Vec::new()),
            (Subject::Service(path), kind) => match catalog.at(path) {
                Some(service) if kind == SERVICE => Some(self.srv(service, question)),
                Some(service) => Some(hosts(service, question)),
                None => (catalog.has_path(path) || has_addresses_below(path)).then(Vec::new),
            },
        }
    }

    fn srv(&self, service: &Service, question: Question) -> Vec<RData> {
        rotated(&service.targets, question.limit, |target| {
            let name = match &target.host {
                Host::Ip(address) => self.domain.name_of(*address),
                Host::Name(name) => absolute(name),
            };
            RData::SRV(SRV::new(0, target.weight, target.port, name))
        })
    }

    /// The address records of those targets that stand for an address, each once.
    fn addresses_of_targets(&self, data: &[RData]) -> Vec<Record> {
        let mut seen = HashSet::new();
        let address_record = |data: &RData| {
            let target = match data {
                RData::SRV(srv) => &srv.target,
                RData::NS(server) => &server.0,
                _ => return None,
            };
            let Subject::Address(address) = self.domain.subject(target) else {
                return None;
            };
            let is_new = seen.insert(address);
            is_new.then(|| self.record(target, address.into()))
        };
        data.iter().filter_map(address_record).collect()
    }

    fn soa(&self, catalog: &Catalog) -> RData {
        let mailbox = self.domain.name().prepend_label(&b"hostmaster"[..]);
        RData::SOA(SOA::new(
            self.server.clone(),
            mailbox.expect("a domain leaves room for longer names"),
            // Serial numbers wrap around.
            catalog.revision as u32,
            REFRESH_SECS,
            RETRY_SECS,
            EXPIRE_SECS,
            self.ttl_secs,
        ))
    }

    fn record(&self, name: &Name, data: RData) -> Record {
        Record::from_rdata(name.clone(), self.ttl_secs, data)
    }
}

/// The addresses of a service. A service that has only host names is an alias of one of them.
fn hosts(service: &Service, question: Question) -> Vec<RData> {
    use RecordType::{A, AAAA, ANY, CNAME as ALIAS};
    let ipv4 = || rotated(&service.ipv4, question.limit, |&it| it.into());
    let ipv6 = || rotated(&service.ipv6, question.limit, |&it| it.into());
    match question.kind {
        A | AAAA | ANY | ALIAS if service.ipv4.is_empty() && service.ipv6.is_empty() => {
            rotated(&service.host_names, 1, |it| {
                RData::CNAME(CNAME(absolute(it)))
            })
        }
        ANY if service.ipv4.is_empty() => ipv6(),
        A | ANY => ipv4(),
        AAAA => ipv6(),
        _ => Vec::new(),
    }
}

/// Up to `limit` items from a random one on, because most clients use the first record.
fn rotated<T>(items: &[T], limit: usize, data: impl Fn(&T) -> RData) -> Vec<RData> {
    let (before, after) = items.split_at(fastrand::usize(..items.len().max(1)));
    after.iter().chain(before).take(limit).map(data).collect()
}

fn machine_name() -> Name {
    let system = rustix::system::uname();
    let name = system.nodename().to_string_lossy();
    absolute(check_name(&name, MAX_NAME_BYTES).map_or("localhost", |()| &name))
}
