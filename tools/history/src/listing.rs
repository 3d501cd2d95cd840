//! Lists the changes of a range of keys, newest first.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use keystead_client::{Client, KeyRange, Kind};
use keystead_proto::history::{Change, ChangesRequest};

use crate::error::Error;
use crate::values::Values;
use crate::{service, watched};

/// Which changes to list.
#[derive(Clone, Debug)]
pub struct Query {
    /// The keys.
    pub keys: KeyRange,
    /// The revisions.
    pub revisions: RangeInclusive<i64>,
    /// The maximum number of changes to return.
    pub limit: usize,
    /// Whether a member responds from its local data, even without a quorum.
    pub serializable: bool,
    /// Whether to read [`Listing::values`], which takes up to two requests per change.
    pub with_values: bool,
}

/// The changes that a [`Query`] has found.
#[derive(Clone, Debug, PartialEq)]
pub struct Listing {
    /// The newest comes first.
    pub changes: Vec<Change>,
    /// If the query asks for them, the values of each change. `None` if one of them is compacted.
    pub values: Vec<Option<Values>>,
    /// Whether the limit has left out older ones.
    pub more: bool,
    /// If changes are missing because of a compaction, its revision. Up to there, only the last put
    /// of each key that still existed is listed.
    pub compacted: Option<i64>,
    /// Whether new revisions get a time and an author.
    pub authors: Authors,
}

/// Whether a cluster stores times and authors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Authors {
    /// The cluster stores times and authors.
    Stored,
    /// It was upgraded, and waits for [`enable`](crate::enable).
    Disabled,
    /// It is etcd or a build of Keystead 0.1.0 before format 5.
    Unsupported,
}

impl Query {
    /// All changes of these keys in these revisions.
    pub(crate) fn all(keys: KeyRange, revisions: RangeInclusive<i64>) -> Self {
        Self {
            keys,
            revisions,
            limit: usize::MAX,
            serializable: false,
            with_values: false,
        }
    }
}

/// Lists changes. An etcd must read its whole history from the first revision of the query on.
///
/// # Errors
/// [`Error::Cluster`] and [`Error::Silent`].
pub async fn list(client: &Client, query: &Query) -> Result<Listing, Error> {
    let client = &service::for_reads(client, query.serializable);
    let mut listing = match from_service(client, query).await {
        Err(Error::Unsupported) => from_watch(client, query).await?,
        listed => listed?,
    };
    if query.with_values {
        let compacted = listing.compacted.unwrap_or(0);
        for change in &listing.changes {
            let values = match Values::read(client, change, compacted, query.serializable).await {
                Err(error) if error.kind == Kind::Compacted => None,
                read => Some(read?),
            };
            listing.values.push(values);
        }
    }
    Ok(listing)
}

async fn from_service(client: &Client, query: &Query) -> Result<Listing, Error> {
    let mut request = ChangesRequest {
        key: query.keys.key.clone(),
        range_end: query.keys.end.clone(),
        min_revision: *query.revisions.start(),
        before_revision: query.revisions.end().saturating_add(1),
        serializable: query.serializable,
        ..ChangesRequest::default()
    };
    let mut changes = Vec::new();
    loop {
        request.limit = u32::try_from(query.limit - changes.len()).unwrap_or(u32::MAX);
        let page = service::changes(client, &request).await?;
        if let Some(last) = page.changes.last() {
            (request.before_revision, request.before_index) = (last.revision, last.index);
        }
        changes.extend(page.changes);
        if !page.more || changes.len() >= query.limit {
            return Ok(Listing {
                changes,
                values: Vec::new(),
                more: page.more,
                compacted: Some(page.compacted).filter(|it| *it > request.min_revision.max(1)),
                authors: match page.enabled {
                    true => Authors::Stored,
                    false => Authors::Disabled,
                },
            });
        }
    }
}

async fn from_watch(client: &Client, query: &Query) -> Result<Listing, Error> {
    let (mut newest, mut more) = (VecDeque::new(), false);
    let add = |change| {
        newest.push_front(change);
        more |= newest.len() > query.limit;
        newest.truncate(query.limit);
    };
    let (keys, revisions) = (&query.keys, query.revisions.clone());
    let compacted = watched::replay(client, keys, revisions, query.serializable, add).await?;
    Ok(Listing {
        changes: newest.into(),
        values: Vec::new(),
        more,
        compacted,
        authors: Authors::Unsupported,
    })
}
