//! Turns a request into a response: refuses anything but a standard query, handles EDNS, marks
//! stale responses, and updates the metrics.

use std::sync::Arc;

use hickory_server::net::xfer::Protocol;
use hickory_server::proto::op::{Edns, Metadata, OpCode, ResponseCode};
use hickory_server::proto::rr::rdata::opt::EdnsOption;
use hickory_server::proto::rr::{DNSClass, Name, RecordType};
use hickory_server::server::{Request, ResponseInfo};
use keystead_catalog::Freshness;
use tokio::sync::mpsc;

use super::response::{Response, address_room_bytes, record_limit, udp_limit_bytes};
use super::zone::{Answer, Question, Zone};
use crate::metrics::Metrics;
use crate::registry::{Catalog, SharedCatalog};

/// The EDNS option for extended errors, and its codes (RFC 8914).
const EXTENDED_ERROR: u16 = 15;
const STALE_ANSWER: u16 = 3;
const NOT_READY: u16 = 14;
const STALE_NXDOMAIN: u16 = 19;

/// Answers the requests of all transports.
pub(crate) struct Responder {
    pub zone: Zone,
    pub catalog: SharedCatalog,
    pub metrics: Arc<Metrics>,
    /// Takes the names that do not exist, while it has room.
    pub missing: mpsc::Sender<Name>,
}

impl Responder {
    pub(super) fn respond(&self, request: &Request) -> Response {
        let (answer, freshness) = {
            let catalog = self.catalog.read();
            (self.answer(&catalog, request), catalog.status.freshness)
        };
        let mut metadata = Metadata::response_from_request(&request.metadata);
        metadata.response_code = answer.code;
        metadata.authoritative =
            matches!(answer.code, ResponseCode::NoError | ResponseCode::NXDomain);
        let edns = request.edns.as_ref().map(|asked| {
            let mut edns = Edns::new();
            // hickory takes the limit of a UDP response from here.
            edns.set_max_payload(udp_limit_bytes(request));
            edns.set_dnssec_ok(asked.flags().dnssec_ok);
            if let Some(error) = extended_error(answer.code, freshness) {
                edns.options_mut().insert(error);
            }
            edns
        });
        let mut response = Response {
            metadata,
            edns,
            answer,
        };
        response.fit_additionals(request);
        response
    }

    fn answer(&self, catalog: &Catalog, request: &Request) -> Answer {
        if request.version() > 0 {
            return Answer::error(ResponseCode::BADVERS);
        }
        if request.metadata.op_code != OpCode::Query {
            return Answer::error(ResponseCode::NotImp);
        }
        let [query] = request.queries.queries() else {
            return Answer::error(ResponseCode::FormErr);
        };
        let is_transfer = matches!(query.query_type(), RecordType::AXFR | RecordType::IXFR);
        if is_transfer || !matches!(query.query_class(), DNSClass::IN | DNSClass::ANY) {
            return Answer::error(ResponseCode::Refused);
        }
        let question = Question {
            // In the client's own spelling, which resolvers vary and compare.
            name: query.original().name(),
            kind: query.query_type(),
            limit: record_limit(request),
            room_bytes: address_room_bytes(request),
        };
        let answer = self.zone.answer(catalog, question);
        if answer.code == ResponseCode::NXDomain
            && let Ok(slot) = self.missing.try_reserve()
        {
            slot.send(question.name.clone());
        }
        answer
    }

    /// Counts a response. The labels have few values, whatever clients ask.
    pub(super) fn count(&self, request: &Request, sent: &ResponseInfo) {
        let protocol = match request.protocol() {
            Protocol::Udp => "udp",
            _ => "tcp",
        };
        let kind = match request.queries.queries().first().map(|it| it.query_type()) {
            Some(RecordType::A) => "A",
            Some(RecordType::AAAA) => "AAAA",
            Some(RecordType::SRV) => "SRV",
            _ => "other",
        };
        let code = match sent.response_code {
            ResponseCode::NoError => "NOERROR",
            ResponseCode::NXDomain => "NXDOMAIN",
            ResponseCode::ServFail => "SERVFAIL",
            ResponseCode::Refused => "REFUSED",
            _ => "other",
        };
        let mut responses = self.metrics.responses.lock();
        *responses.entry([code, protocol, kind]).or_default() += 1;
        if sent.truncation {
            self.metrics.truncated.add(1);
        }
    }
}

fn extended_error(code: ResponseCode, freshness: Freshness) -> Option<EdnsOption> {
    let stale = || format!("stale for {} s", freshness.staleness().as_secs());
    let (error, text) = match (freshness, code) {
        (Freshness::Stale(_), ResponseCode::NoError) => (STALE_ANSWER, stale()),
        (Freshness::Stale(_), ResponseCode::NXDomain) => (STALE_NXDOMAIN, stale()),
        (Freshness::Loading(_), ResponseCode::ServFail) => {
            (NOT_READY, "the registry has not been read yet".to_owned())
        }
        _ => return None,
    };
    let data = [&error.to_be_bytes(), text.as_bytes()].concat();
    Some(EdnsOption::Unknown(EXTENDED_ERROR, data))
}
