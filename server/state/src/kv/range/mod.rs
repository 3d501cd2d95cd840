//! etcd's Range: limit, count, sorting and filters.
//!
//! The Range service calls it with a [`View`](keystead_mvcc::View), and transactions with a view
//! that includes their own writes. Rows stay encoded, so a response copies them from the store as
//! they are. Requests must have passed [`crate::requests::check`].
//!
//! Filters, sorting and `keys_only` work on the index. A value is read only if the response
//! contains it or is sorted by it.

mod collector;
mod ranking;

use keystead_mvcc::{
    DamagedRow, KeyValueRef, Query, Read, ReadError, Revision, Row, Scan, strip_value,
};
use keystead_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use keystead_proto::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader};
use keystead_proto::mvccpb::KeyValue;
use prost::Message;

use crate::Refusal;
use crate::response_budget::{ROW_BYTES, ResponseBudget};
use collector::{Collector, key_row};
use ranking::{Candidate, Ranking, SortKey};

/// The result of a range request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeResult {
    /// The rows, in the requested order. Each payload is an encoded `KeyValue`.
    pub rows: Vec<Row>,
    /// Whether the limit left out rows.
    pub more: bool,
    /// The number of keys in the range at that revision, regardless of limit and filters.
    pub count: i64,
    /// The store's current revision, for the response header.
    pub current: i64,
}

impl RangeResult {
    /// The result as a response message. Its header contains only the revision.
    ///
    /// # Errors
    /// [`Refusal::DamagedRow`] when a row is not an encoded `KeyValue`.
    pub fn into_response(self) -> Result<RangeResponse, Refusal> {
        Ok(self.decode()?)
    }

    pub(crate) fn decode(self) -> Result<RangeResponse, ReadError> {
        let header = ResponseHeader {
            revision: self.current,
            ..Default::default()
        };
        let kvs = self
            .rows
            .into_iter()
            .map(decode_row)
            .collect::<Result<_, _>>()?;
        Ok(RangeResponse {
            header: Some(header),
            kvs,
            more: self.more,
            count: self.count,
        })
    }
}

/// Executes a range request.
///
/// # Errors
/// [`Refusal::Compacted`] and [`Refusal::FutureRevision`] when the requested revision cannot be
/// read; [`Refusal::DamagedRow`] and [`Refusal::Storage`] when this member cannot read its rows.
pub fn range(read: &impl Read, request: &RangeRequest) -> Result<RangeResult, Refusal> {
    within(read, request, &mut ResponseBudget::new(usize::MAX))
}

/// Like [`range`], for a result that may be large.
///
/// # Errors
/// Those of [`range`], and [`Refusal::ResponseTooLarge`].
pub fn within(
    read: &impl Read,
    request: &RangeRequest,
    response_budget: &mut ResponseBudget,
) -> Result<RangeResult, Refusal> {
    let response = select(read, request, response_budget)?;
    response_budget.check()?;
    Ok(response)
}

/// Like [`within`], for a range that is known to have `count` keys at the request's revision.
/// Counting them at an old revision would visit every key.
///
/// # Errors
/// Those of [`within`].
pub fn with_count(
    read: &impl Read,
    request: &RangeRequest,
    count: u64,
    response_budget: &mut ResponseBudget,
) -> Result<RangeResult, Refusal> {
    let response = select_counted(read, request, Some(count), response_budget)?;
    response_budget.check()?;
    Ok(response)
}

/// Like [`within`], with the store's own errors. The response lacks its rows if they exceed the
/// budget.
pub(crate) fn select(
    read: &impl Read,
    request: &RangeRequest,
    response_budget: &mut ResponseBudget,
) -> Result<RangeResult, ReadError> {
    select_counted(read, request, None, response_budget)
}

fn select_counted(
    read: &impl Read,
    request: &RangeRequest,
    count: Option<u64>,
    response_budget: &mut ResponseBudget,
) -> Result<RangeResult, ReadError> {
    let plan = Plan::of(request);
    let is_get = request.range_end.is_empty() && !plan.filters && !request.keys_only;
    let wants_rows = !request.count_only && response_budget.wants_more();
    let before = *response_budget;
    loop {
        let mut page = read.read(&Query {
            key: &request.key,
            // With a known count, this read only checks the revision.
            end: count.map_or(&request.range_end[..], |_| &[]),
            revision: request.revision,
            limit: 0,
            count_only: !(is_get && wants_rows),
        })?;
        page.count = count.unwrap_or(page.count);
        let mut response = RangeResult {
            rows: page.rows,
            more: false,
            count: page.count as i64,
            current: page.current,
        };
        if is_get || !wants_rows || page.count == 0 {
            let fits = |row: &Row| response_budget.spend(row.payload.len() + ROW_BYTES);
            response.rows.retain(fits);
            return Ok(response);
        }
        let scan = read.scan(&request.key, &request.range_end, page.revision);
        let found = match plan.sort {
            Some(sort) => sorted(&scan, request, sort, plan.fetch, response_budget),
            None if plan.filters || request.keys_only => filtered(&scan, request, response_budget),
            None => {
                whole(&scan, plan.fetch, response_budget).map(|rows| (rows, page.count as usize))
            }
        };
        match found {
            // A compaction has passed the latest revision meanwhile. Each retry needs a newer one.
            Err(ReadError::Compacted)
                if request.revision <= 0 && read.current() > page.revision =>
            {
                *response_budget = before;
            }
            found => {
                let (rows, matches) = found?;
                response.more = (1..matches).contains(&limit_of(request));
                return Ok(RangeResult { rows, ..response });
            }
        }
    }
}

/// Returns the first `limit` rows (0 for all).
fn whole(
    scan: &Scan<'_>,
    limit: usize,
    response_budget: &mut ResponseBudget,
) -> Result<Vec<Row>, ReadError> {
    let mut collector = Collector::new(scan, response_budget);
    scan.revisions(limit, |some| collector.add_revisions(some))?;
    collector.finish()
}

/// Returns the rows that pass the filters, in key order, and how many pass. It counts to one above
/// the limit.
fn filtered(
    scan: &Scan<'_>,
    request: &RangeRequest,
    response_budget: &mut ResponseBudget,
) -> Result<(Vec<Row>, usize), ReadError> {
    let (mut collector, mut matches) = (Collector::new(scan, response_budget), 0);
    scan.metas(request.min_mod_revision, |key, meta| {
        if !passes(request, meta.mod_revision.main, meta.create_revision) {
            return Ok(true);
        }
        matches += 1;
        if (1..matches).contains(&limit_of(request)) {
            Ok(false)
        } else if request.keys_only {
            Ok(collector.add_key(key, meta))
        } else {
            collector.add_revision(meta.mod_revision)
        }
    })?;
    Ok((collector.finish()?, matches))
}

/// Returns the sorted rows that pass the filters among the first `fetch` keys (0 for all), and how
/// many pass.
fn sorted(
    scan: &Scan<'_>,
    request: &RangeRequest,
    (target, descending): (SortTarget, bool),
    fetch: usize,
    response_budget: &mut ResponseBudget,
) -> Result<(Vec<Row>, usize), ReadError> {
    let mut ranking = Ranking::new(descending, limit_of(request));
    let room_bytes = response_budget.left_bytes();
    match target {
        SortTarget::Value => rank_by_value(scan, request, fetch, room_bytes, &mut ranking)?,
        _ => rank_by_meta(scan, request, fetch, room_bytes, &mut ranking)?,
    }
    let matches = ranking.offered();
    if ranking.held_bytes() > room_bytes {
        response_budget.spend(ranking.held_bytes());
        return Ok((Vec::new(), matches));
    }
    let strips = request.keys_only && target == SortTarget::Value;
    let mut collector = Collector::new(scan, response_budget);
    for candidate in ranking.into_sorted() {
        let wants_more = match candidate {
            Candidate::Read(row) if strips => collector.add_row(Row {
                payload: strip_value(&row.payload),
                ..row
            }),
            Candidate::Read(row) => collector.add_row(row),
            Candidate::Unread(revision) => collector.add_revision(revision)?,
        };
        if !wants_more {
            break;
        }
    }
    Ok((collector.finish()?, matches))
}

/// Stops when the ranking holds more than `room_bytes`.
fn rank_by_meta(
    scan: &Scan<'_>,
    request: &RangeRequest,
    fetch: usize,
    room_bytes: usize,
    ranking: &mut Ranking,
) -> Result<(), ReadError> {
    scan.metas(request.min_mod_revision, |key, meta| {
        if !passes(request, meta.mod_revision.main, meta.create_revision) {
            return Ok(true);
        }
        let number = match request.sort_target() {
            SortTarget::Version => meta.version,
            SortTarget::Create => meta.create_revision,
            SortTarget::Mod => meta.mod_revision.main,
            SortTarget::Key | SortTarget::Value => ranking.offered() as i64,
        };
        let candidate = || match request.keys_only {
            true => Candidate::Read(key_row(key, meta)),
            false => Candidate::Unread(meta.mod_revision),
        };
        ranking.offer(SortKey::Number(number), candidate);
        Ok(ranking.offered() != fetch && ranking.held_bytes() <= room_bytes)
    })
}

/// Stops when the ranking holds more than `room_bytes`.
fn rank_by_value(
    scan: &Scan<'_>,
    request: &RangeRequest,
    fetch: usize,
    room_bytes: usize,
    ranking: &mut Ranking,
) -> Result<(), ReadError> {
    scan.revisions(fetch, |some| {
        scan.rows(some, |row| {
            let kv = key_value(&row)?;
            if passes(request, kv.mod_revision, kv.create_revision) {
                let value = row.payload.slice_ref(kv.value);
                ranking.offer(SortKey::Value(value), || Candidate::Read(row));
            }
            Ok(ranking.held_bytes() <= room_bytes)
        })
    })
}

/// How a request gets a response: what is read in key order, and what happens to it afterwards.
struct Plan {
    /// The most rows to read; 0 for all.
    fetch: usize,
    filters: bool,
    /// The sort target, and whether the order is descending.
    sort: Option<(SortTarget, bool)>,
}

/// The most rows that a range of the latest revision reads; 0 for all.
pub(crate) fn max_rows_read(request: &RangeRequest) -> usize {
    Plan::of(request).fetch
}

impl Plan {
    fn of(request: &RangeRequest) -> Self {
        let filters = request.min_mod_revision != 0
            || request.max_mod_revision != 0
            || request.min_create_revision != 0
            || request.max_create_revision != 0;
        let limit = limit_of(request);
        let sort = match (request.sort_target(), request.sort_order()) {
            (SortTarget::Key, SortOrder::None | SortOrder::Ascend) => None,
            (target, order) => Some((target, order == SortOrder::Descend)),
        };
        let fetch = match (sort, request.sort_order()) {
            _ if filters => 0,
            (None, _) => limit,
            // As in etcd: without a sort order, only the first `limit` keys are sorted, and one
            // more key, which shows whether there are more.
            (Some(_), SortOrder::None) if limit > 0 => limit.saturating_add(1),
            (Some(_), _) => 0,
        };
        Self {
            fetch,
            filters,
            sort,
        }
    }
}

fn limit_of(request: &RangeRequest) -> usize {
    usize::try_from(request.limit).unwrap_or(0)
}

/// Whether a key with these revisions passes the request's filters.
fn passes(request: &RangeRequest, modified: i64, created: i64) -> bool {
    let within = |revision: i64, least: i64, most: i64| {
        (least == 0 || revision >= least) && (most == 0 || revision <= most)
    };
    within(modified, request.min_mod_revision, request.max_mod_revision)
        && within(
            created,
            request.min_create_revision,
            request.max_create_revision,
        )
}

/// The latest visible row of a key. `None` if the key does not exist.
pub(crate) fn latest(read: &impl Read, key: &[u8]) -> Result<Option<Row>, ReadError> {
    let query = Query {
        key,
        ..Default::default()
    };
    Ok(read.read(&query)?.rows.pop())
}

/// Decodes a row without copying it.
pub(crate) fn key_value(row: &Row) -> Result<KeyValueRef<'_>, ReadError> {
    KeyValueRef::decode(&row.payload).map_err(|_| damaged(row.revision))
}

/// Decodes a row. The key and the value share the row's memory.
pub(crate) fn decode_row(row: Row) -> Result<KeyValue, ReadError> {
    KeyValue::decode(row.payload).map_err(|_| damaged(row.revision))
}

pub(crate) fn damaged(revision: Revision) -> ReadError {
    ReadError::Corrupt(DamagedRow { revision })
}
