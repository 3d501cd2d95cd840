//! Builds the records for a DNS question from the catalog, without querying any other server.

use std::collections::{BTreeSet, HashSet};
use std::net::IpAddr;
use std::num::NonZeroU16;

use hickory_server::proto::op::ResponseCode;
use hickory_server::proto::rr::rdata::{CNAME, NS, SOA, SRV};
use hickory_server::proto::rr::{Name, RData, Record, RecordType};
use keystead_client::Host;
use keystead_client::host_name::{MAX_NAME_BYTES, check_name};

use crate::domain::{Domain, Subject, absolute, has_addresses_below};
use crate::registry::{Catalog, Records};

/// A record's type, class, TTL and length of data.
pub(super) const RECORD_HEADER_BYTES: usize = 10;
/// A name that the response has spelled before.
const POINTER_BYTES: usize = 2;
/// How many aliases inside the domain one answer follows. The client may follow further ones
/// itself.
const MAX_ALIASES: usize = 8;
/// The SOA record's times for secondary servers. There are none, because the zone cannot be
/// transferred.
const REFRESH_SECS: i32 = 3600;
const RETRY_SECS: i32 = 600;
const EXPIRE_SECS: i32 = 86_400;

/// The settings of the domain's records.
pub(crate) struct Zone {
    domain: Domain,
    ttl_secs: u32,
    max_addresses: usize,
    /// The name of this server.
    server: Name,
}

/// The code and the three sections of a response.
#[derive(Default)]
pub(super) struct Answer {
    pub code: ResponseCode,
    pub records: Vec<Record>,
    /// Set in a negative response, where it specifies how long resolvers may cache that response.
    pub soa: Option<Record>,
    pub additionals: Vec<Record>,
}

/// What a client asks for.
#[derive(Clone, Copy)]
pub(super) struct Question<'a> {
    pub name: &'a Name,
    pub kind: RecordType,
    /// The most records to make.
    pub limit: usize,
    /// The room for aliases and addresses. Further addresses are left out, and the response is not
    /// truncated.
    pub room_bytes: usize,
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
    pub(crate) fn new(
        domain: Domain,
        ttl_secs: u32,
        max_addresses: Option<NonZeroU16>,
        address: IpAddr,
    ) -> Zone {
        let server = if address.is_unspecified() {
            machine_name()
        } else {
            domain.name_of(address)
        };
        Zone {
            domain,
            ttl_secs,
            max_addresses: max_addresses.map_or(usize::MAX, |it| it.get().into()),
            server,
        }
    }

    pub(super) fn answer(&self, catalog: &Catalog, question: Question<'_>) -> Answer {
        match self.domain.subject(question.name) {
            Subject::Foreign => Answer::error(ResponseCode::Refused),
            // NXDOMAIN would tell clients that their service is gone.
            _ if catalog.status.freshness.is_loading() => Answer::error(ResponseCode::ServFail),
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
                answer.additionals = self.addresses_of_targets(catalog, &data);
                let records = data.into_iter().map(|it| self.record(question.name, it));
                answer.records.extend(records);
            }
        }
    }

    fn add_alias(&self, catalog: &Catalog, question: Question, target: &Name, answer: &mut Answer) {
        // With a TTL, a cache would follow the alias for SRV queries too, and miss the service's
        // own records.
        let alias = RData::CNAME(CNAME(target.clone()));
        let aliases = &mut answer.records;
        aliases.push(Record::from_rdata(question.name.clone(), 0, alias));
        let is_last = aliases.len() == MAX_ALIASES || aliases.iter().any(|it| it.name == *target);
        if is_last || question.kind == RecordType::CNAME {
            return;
        }
        let alias_bytes = POINTER_BYTES + RECORD_HEADER_BYTES + target.len() + 1;
        let next = Question {
            name: target,
            room_bytes: question.room_bytes.saturating_sub(alias_bytes),
            ..question
        };
        match self.domain.subject(target) {
            Subject::Foreign => {
                let wanted = looked_up(catalog, target).filter(|it| kind_of(it) == next.kind);
                let data = self.addresses(&Vec::from_iter(wanted), next);
                let records = data.into_iter().map(|it| foreign_record(target, it));
                answer.records.extend(records);
            }
            subject => self.add(catalog, next, &subject, answer),
        }
    }

    /// The data of the name's records of the wanted type; `None` if the name does not exist. `ANY`
    /// gets one type, as RFC 8482 allows.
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
            (Subject::Srv(path), SERVICE | ANY) => Some(self.srv(catalog.records(path)?, question)),
            (Subject::Srv(path), _) => catalog.records(path).map(|_| Vec::new()),
            (Subject::Service(path), kind) => match catalog.records(path) {
                Some(records) if kind == SERVICE => Some(self.srv(records, question)),
                Some(records) => Some(self.hosts(catalog, records, question)),
                None => (catalog.has_path(path) || has_addresses_below(path)).then(Vec::new),
            },
        }
    }

    /// The addresses of a service. A service that has only host names is an alias of one of them.
    fn hosts(&self, catalog: &Catalog, records: &Records, question: Question) -> Vec<RData> {
        use RecordType::{A, AAAA, ANY, CNAME as ALIAS};
        let kind = match question.kind {
            A | AAAA | ANY | ALIAS if !records.has_ip() => return alias(catalog, records),
            ANY if records.ipv4.is_empty() => AAAA,
            A | ANY => A,
            AAAA => AAAA,
            _ => return Vec::new(),
        };
        match kind {
            A if records.host_names.is_empty() => self.addresses(&records.ipv4, question),
            AAAA if records.host_names.is_empty() => self.addresses(&records.ipv6, question),
            _ => self.addresses(&with_looked_up(catalog, records, kind), question),
        }
    }

    /// As many of these addresses as the answer may have. They are all of one family.
    fn addresses<T: Copy + Into<IpAddr>>(&self, all: &[T], question: Question) -> Vec<RData> {
        let data_bytes = match all.first().map(|&it| it.into()) {
            Some(IpAddr::V6(_)) => 16,
            _ => 4,
        };
        // hickory needs room for the whole name, before it replaces that by a pointer.
        let room_bytes = question.room_bytes.saturating_sub(question.name.len() + 1);
        let fitting = room_bytes / (POINTER_BYTES + RECORD_HEADER_BYTES + data_bytes);
        let limit = question.limit.min(self.max_addresses).min(fitting.max(1));
        rotated(all, limit, |&it| RData::from(Into::<IpAddr>::into(it)))
    }

    fn srv(&self, records: &Records, question: Question) -> Vec<RData> {
        rotated(&records.targets, question.limit, |target| {
            let name = match &target.host {
                Host::Ip(address) => self.domain.name_of(*address),
                Host::Name(name) => absolute(name),
            };
            RData::SRV(SRV::new(0, target.weight, target.port, name))
        })
    }

    /// The address records of the targets, as far as they are known, each once.
    fn addresses_of_targets(&self, catalog: &Catalog, data: &[RData]) -> Vec<Record> {
        let targets = data.iter().filter_map(|data| match data {
            RData::SRV(srv) => Some(&srv.target),
            RData::NS(server) => Some(&server.0),
            _ => None,
        });
        let (mut addresses, mut hosts) = (HashSet::new(), HashSet::new());
        let mut records = Vec::new();
        for target in targets {
            match self.domain.subject(target) {
                Subject::Address(address) if addresses.insert(address) => {
                    records.push(self.record(target, address.into()));
                }
                Subject::Foreign if hosts.insert(target) => {
                    let found = looked_up(catalog, target);
                    records.extend(found.map(|it| foreign_record(target, it.into())));
                }
                _ => {}
            }
        }
        records
    }

    fn soa(&self, catalog: &Catalog) -> RData {
        let mailbox = self.domain.name().prepend_label(&b"hostmaster"[..]);
        RData::SOA(SOA::new(
            self.server.clone(),
            mailbox.expect("a domain leaves room for longer names"),
            // Serial numbers wrap around.
            catalog.status.revision as u32,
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

/// An alias of one of the host names, if possible of one that resolves.
fn alias(catalog: &Catalog, records: &Records) -> Vec<RData> {
    let mut names = Vec::from_iter(records.host_names.iter().map(|it| &**it));
    let resolves = |name: &&str| {
        catalog
            .hosts
            .addresses(name)
            .is_none_or(|it| !it.is_empty())
    };
    if names.iter().any(resolves) {
        names.retain(resolves);
    }
    rotated(&names, 1, |it| RData::CNAME(CNAME(absolute(it))))
}

/// The registered addresses of one kind, and those of the host names beside them.
fn with_looked_up(catalog: &Catalog, records: &Records, kind: RecordType) -> Vec<IpAddr> {
    let ipv4 = records.ipv4.iter().map(|&it| IpAddr::V4(it));
    let ipv6 = records.ipv6.iter().map(|&it| IpAddr::V6(it));
    let names = records.host_names.iter();
    let found = names.filter_map(|it| catalog.hosts.addresses(it)).flatten();
    let all = ipv4.chain(ipv6).chain(found.copied());
    Vec::from_iter(BTreeSet::from_iter(all.filter(|it| kind_of(it) == kind)))
}

fn looked_up(catalog: &Catalog, host: &Name) -> impl Iterator<Item = IpAddr> {
    let found = catalog.hosts.addresses(&host.to_ascii());
    found.into_iter().flatten().copied()
}

/// No cache may keep it, because it may be near the end of its own TTL.
fn foreign_record(name: &Name, data: RData) -> Record {
    Record::from_rdata(name.clone(), 0, data)
}

fn kind_of(address: &IpAddr) -> RecordType {
    RData::from(*address).record_type()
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
