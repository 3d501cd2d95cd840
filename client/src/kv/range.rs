//! Reads keys at one revision, with all options of etcd.

use keystead_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use keystead_proto::etcdserverpb::{RangeRequest, RangeResponse};
use keystead_proto::mvccpb::KeyValue;

use crate::client::Client;
use crate::config::options::CallOptions;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;
use crate::types::key_range::KeyRange;
use crate::types::namespace::Namespace;

/// Which keys to read, and the options.
///
/// ```
/// # use keystead_client::{KeyRange, Order, Range, Sort, SortBy};
/// let newest = Range {
///     limit: 10,
///     sort: Some(Sort { by: SortBy::ModRevision, order: Order::Descending }),
///     ..Range::new(KeyRange::prefix("jobs/"))
/// };
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Range {
    /// The keys to read.
    pub keys: KeyRange,
    /// The maximum number of keys to return; 0 for all.
    pub limit: i64,
    /// The revision to read at; 0 for the current one.
    pub revision: i64,
    /// The order in which keys are returned and the limit is applied. The default is ascending by
    /// key.
    pub sort: Option<Sort>,
    /// Read the local state of the connected member, which may be outdated. Such a read is faster
    /// and needs no leader.
    pub serializable: bool,
    /// Return no values.
    pub keys_only: bool,
    /// Return only the number of keys.
    pub count_only: bool,
    /// Skip keys last written before this revision; 0 for none.
    pub min_mod_revision: i64,
    /// Skip keys last written after this revision; 0 for none.
    pub max_mod_revision: i64,
    /// Skip keys created before this revision; 0 for none.
    pub min_create_revision: i64,
    /// Skip keys created after this revision; 0 for none.
    pub max_create_revision: i64,
}

/// A sort order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::exhaustive_structs)]
pub struct Sort {
    /// The field to sort by.
    pub by: SortBy,
    /// The direction.
    pub order: Order,
}

/// The field by which keys are sorted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SortBy {
    /// The key.
    Key,
    /// The number of writes since the key was created.
    Version,
    /// The revision at which the key was created.
    CreateRevision,
    /// The revision of the last write.
    ModRevision,
    /// The value, compared byte by byte.
    Value,
}

/// The direction of a sort.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Order {
    /// Smallest first.
    Ascending,
    /// Largest first.
    Descending,
}

/// The response to a [`Range`].
#[derive(Clone, Debug, Default, PartialEq)]
#[expect(clippy::exhaustive_structs)]
pub struct RangeResult {
    /// The response header.
    pub header: Header,
    /// The keys and values. They share the memory of the whole response, so copy those that you
    /// keep for long.
    pub kvs: Vec<KeyValue>,
    /// The limit was reached, and there are more keys.
    pub more: bool,
    /// The number of keys in the range, regardless of the limit and the revision filters.
    pub count: i64,
}

impl Range {
    /// A linearizable read of `keys` at the current revision.
    pub fn new(keys: KeyRange) -> Range {
        Range {
            keys,
            ..Range::default()
        }
    }

    pub(crate) fn into_request(self, namespace: &Namespace) -> RangeRequest {
        let keys = namespace.range(self.keys);
        let (order, target) = match self.sort {
            None => (SortOrder::None, SortTarget::Key),
            Some(sort) => (sort.order.into(), sort.by.into()),
        };
        RangeRequest {
            key: keys.key,
            range_end: keys.end,
            limit: self.limit,
            revision: self.revision,
            sort_order: order.into(),
            sort_target: target.into(),
            serializable: self.serializable,
            keys_only: self.keys_only,
            count_only: self.count_only,
            min_mod_revision: self.min_mod_revision,
            max_mod_revision: self.max_mod_revision,
            min_create_revision: self.min_create_revision,
            max_create_revision: self.max_create_revision,
        }
    }
}

/// Reads only the number of `keys`.
pub(crate) fn count(keys: KeyRange) -> Range {
    Range {
        count_only: true,
        ..Range::new(keys)
    }
}

/// Reads `keys` without their values.
pub(crate) fn keys_only(keys: KeyRange) -> Range {
    Range {
        keys_only: true,
        ..Range::new(keys)
    }
}

impl From<Order> for SortOrder {
    fn from(order: Order) -> SortOrder {
        match order {
            Order::Ascending => SortOrder::Ascend,
            Order::Descending => SortOrder::Descend,
        }
    }
}

impl From<SortBy> for SortTarget {
    fn from(by: SortBy) -> SortTarget {
        match by {
            SortBy::Key => SortTarget::Key,
            SortBy::Version => SortTarget::Version,
            SortBy::CreateRevision => SortTarget::Create,
            SortBy::ModRevision => SortTarget::Mod,
            SortBy::Value => SortTarget::Value,
        }
    }
}

impl RangeResult {
    pub(crate) fn new(response: RangeResponse, namespace: &Namespace) -> RangeResult {
        RangeResult {
            header: response.header.into(),
            kvs: namespace.strip_all(response.kvs),
            more: response.more,
            count: response.count,
        }
    }
}

impl Client {
    /// Reads keys at one revision.
    ///
    /// # Errors
    /// `Compacted`: the revision has been compacted. `FutureRevision`: the store has not reached
    /// it. Transient failures are retried until the deadline.
    pub async fn range(&self, range: Range) -> Result<RangeResult> {
        let options = self.call_options();
        let options = CallOptions {
            // A serializable read does not need a leader.
            requires_leader: options.requires_leader && !range.serializable,
            ..options
        };
        let request = range.into_request(self.keys());
        let response = self.channel().call(&rpc::RANGE, &request, &options).await;
        let response =
            response.map_err(|error| self.explain(error, &request.key, &request.range_end))?;
        Ok(RangeResult::new(response, self.keys()))
    }
}
