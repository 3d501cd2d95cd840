//! A DNS response, and its truncation to the maximum size that the client accepts.

use hickory_server::net::xfer::Protocol;
use hickory_server::proto::ProtoError;
use hickory_server::proto::op::{Edns, Metadata};
use hickory_server::proto::rr::{RData, Record};
use hickory_server::proto::serialize::binary::BinEncoder;
use hickory_server::server::{Request, ResponseInfo};
use hickory_server::zone_handler::{MessageResponse, MessageResponseBuilder};

use super::zone::{Answer, RECORD_HEADER_BYTES};

/// The largest UDP response, if the client offers that much room. It is the most that HAProxy
/// accepts, which does not ask again over TCP.
const MAX_UDP_BYTES: u16 = 8192;
/// An A record with a compressed name.
const SMALLEST_RECORD_BYTES: usize = 2 + RECORD_HEADER_BYTES + 4;
/// More than the header and the OPT record take together.
const ENVELOPE_BYTES: usize = 128;

/// The largest response that every client takes, and that every forwarder passes on whole.
const PLAIN_UDP_BYTES: usize = 512;
/// The header and the OPT record of such a response, which a forwarder may give a cookie.
const PLAIN_ENVELOPE_BYTES: usize = 64;
/// The most room that forwarders offer, whatever their own clients take.
const FORWARDER_BYTES: u16 = 4096;
/// BIND refuses an answer with more records of one type.
const MAX_RESOLVER_RECORDS: usize = 100;

/// What is sent for a request.
pub(super) struct Response {
    pub metadata: Metadata,
    pub edns: Option<Edns>,
    pub answer: Answer,
}

/// The room that a UDP response to this request has.
pub(super) fn udp_limit_bytes(request: &Request) -> u16 {
    request.max_payload().min(MAX_UDP_BYTES)
}

/// The most records to make for this request. More would surely not fit, or would be refused.
pub(super) fn record_limit(request: &Request) -> usize {
    let too_many = usize::from(limit_bytes(request)) / SMALLEST_RECORD_BYTES;
    // Caching resolvers ask for DNSSEC records in every query, and programs do not.
    if request.edns.as_ref().is_some_and(|it| it.flags().dnssec_ok) {
        return too_many.min(MAX_RESOLVER_RECORDS);
    }
    too_many
}

/// The room for aliases and addresses. An ordinary query gets a part of a large service, because
/// many resolvers drop a truncated response. A client gets all addresses if it uses TCP, or offers
/// a larger UDP size than forwarders do.
pub(super) fn address_room_bytes(request: &Request) -> usize {
    if limit_bytes(request) > FORWARDER_BYTES {
        return usize::MAX;
    }
    // hickory spells the question's name again in the first record.
    PLAIN_UDP_BYTES.saturating_sub(PLAIN_ENVELOPE_BYTES + 2 * request.queries.as_bytes().len())
}

fn limit_bytes(request: &Request) -> u16 {
    match request.protocol() {
        Protocol::Udp => udp_limit_bytes(request),
        _ => u16::MAX,
    }
}

/// The iterator over a section.
pub(super) type Section<'a> = std::slice::Iter<'a, Record>;

impl Response {
    /// The response in hickory's form.
    pub(super) fn message<'a>(
        &'a self,
        request: &'a Request,
    ) -> MessageResponse<'a, 'a, Section<'a>, Section<'a>, Section<'a>, Section<'a>> {
        let answer = &self.answer;
        MessageResponseBuilder::new(&request.queries, self.edns.as_ref()).build(
            self.metadata,
            answer.records.iter(),
            Section::default(),
            answer.soa.as_slice().iter(),
            answer.additionals.iter(),
        )
    }

    /// Writes as much of the response as fits into `buffer`, which must be empty.
    pub(super) fn encode(
        &self,
        request: &Request,
        buffer: &mut Vec<u8>,
    ) -> Result<ResponseInfo, ProtoError> {
        let mut encoder = BinEncoder::new(buffer);
        encoder.set_max_size(limit_bytes(request));
        self.message(request).destructive_emit(&mut encoder)
    }

    /// Drops the additional records that do not fit. hickory would mark the response as truncated
    /// for them, and send clients to TCP although they have the whole answer (RFC 2181, section 9).
    pub(super) fn fit_additionals(&mut self, request: &Request) {
        if self.answer.additionals.is_empty() || self.surely_fits(request) {
            return;
        }
        let Ok(written) = self.encode(request, &mut Vec::new()) else {
            return;
        };
        let counts = written.counts();
        let room = if usize::from(counts.answers) < self.answer.records.len() {
            0
        } else {
            usize::from(counts.additionals).saturating_sub(self.edns.iter().len())
        };
        self.answer.additionals.truncate(room);
    }

    /// Whether a response with additional records fits even without compression. This saves
    /// encoding it twice.
    fn surely_fits(&self, request: &Request) -> bool {
        let records = self.answer.records.iter().chain(&self.answer.additionals);
        let records_bytes: usize = records.map(uncompressed_bytes).sum();
        let question_bytes = request.queries.as_bytes().len();
        ENVELOPE_BYTES + question_bytes + records_bytes <= usize::from(limit_bytes(request))
    }
}

/// The size of an SRV, NS, A or AAAA record.
fn uncompressed_bytes(record: &Record) -> usize {
    let data_bytes = match &record.data {
        RData::SRV(srv) => 6 + srv.target.len() + 1,
        RData::NS(server) => server.len() + 1,
        RData::A(_) => 4,
        _ => 16,
    };
    record.name.len() + 1 + RECORD_HEADER_BYTES + data_bytes
}
