//! A state on a store in a temporary directory. Tests apply records to it, one log entry after
//! another.

use bytes::Bytes;
use keystead_mvcc::{Flusher, Options, Store};
use keystead_proto::etcdserverpb::{Member, RangeRequest, TxnRequest};
use keystead_proto::internal::Record;
use keystead_state::{
    Applied, Limits, Outcome, Reader, Requests, ResponseBudget, State, range, txn,
};
use proptest::sample::select;
use proptest::strategy::Strategy;
use tempfile::TempDir;

use crate::records::show;

pub struct Machine {
    pub state: State,
    pub reader: Reader,
    pub flusher: Flusher,
    pub position: u64,
    dir: TempDir,
}

/// Store options with chunks from the smallest to the usual size.
pub fn any_options() -> impl Strategy<Value = Options> {
    select(&[1, 2, 3, 100, usize::MAX]).prop_map(with_chunks_of)
}

fn with_chunks_of(chunk_size_max: usize) -> Options {
    Options {
        chunk_size_max,
        ..Options::default()
    }
}

impl Machine {
    /// Its chunks are so small that three keys cross a boundary.
    pub fn new() -> Self {
        Self::with_limits(Limits::default())
    }

    pub fn with_quota(quota_bytes: i64) -> Self {
        Self::with_limits(Limits {
            quota_bytes,
            ..Limits::default()
        })
    }

    pub fn with_response_bytes(bytes: usize) -> Self {
        Self::with_limits(Limits {
            response_bytes: Some(bytes),
            ..Limits::default()
        })
    }

    pub fn with_options(options: &Options) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        Self::open(dir, options, Limits::default())
    }

    fn with_limits(limits: Limits) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        Self::open(dir, &with_chunks_of(2), limits)
    }

    fn open(dir: TempDir, options: &Options, limits: Limits) -> Self {
        let opened = Store::open(dir.path(), options).expect("the store opens");
        let (state, reader) =
            State::open(opened.store, opened.writer, limits).expect("the state opens");
        Self {
            state,
            reader,
            flusher: opened.flusher,
            position: opened.position,
            dir,
        }
    }

    /// Flushes, closes the store and opens it again.
    pub fn restart(mut self) -> Self {
        self.flusher.flush(self.position).expect("flushes");
        let Self {
            state,
            reader,
            flusher,
            dir,
            ..
        } = self;
        let options = reader.store().options().clone();
        drop((state, reader, flusher));
        Self::open(dir, &options, Limits::default())
    }

    /// Applies one log entry.
    pub fn entry(&mut self, records: &[Record]) -> Applied {
        self.apply_all(Requests::read(records).expect("records"))
    }

    /// Applies an entry that replaces the list of members.
    pub fn change_members(&mut self, members: Vec<Member>) -> Applied {
        self.apply_all(Requests::membership(members))
    }

    pub fn apply_all(&mut self, requests: Requests) -> Applied {
        self.position += 1;
        let applied = Bytes::copy_from_slice(&self.position.to_be_bytes());
        self.state
            .apply(self.position, applied, requests)
            .expect("the entry is sound")
    }

    /// Applies one record as a log entry of its own.
    pub fn apply(&mut self, record: Record) -> Outcome {
        self.entry(&[record]).outcomes.remove(0)
    }

    /// Applies records one by one and compares each response, in the notation of [`show`], with the
    /// expected one.
    #[track_caller]
    pub fn script<const N: usize>(&mut self, steps: [(Record, &str); N]) {
        for (at, (record, expected)) in steps.into_iter().enumerate() {
            assert_eq!(show(&self.apply(record)), expected, "step {at}");
        }
    }

    /// The response to a range, in the notation of [`show`].
    pub fn range(&self, request: &RangeRequest) -> String {
        let response = range::range(&self.reader.store().view(), request);
        match response.and_then(|response| response.into_response()) {
            Ok(response) => crate::records::show_range(&response),
            Err(refusal) => format!("{refusal:?}"),
        }
    }

    /// The response to a read-only transaction outside of the log, in the notation of [`show`].
    pub fn read(&self, request: &TxnRequest) -> String {
        match txn::read(
            &self.reader.store().view(),
            request,
            &mut ResponseBudget::new(usize::MAX),
        ) {
            Ok(response) => crate::records::show_txn(&response),
            Err(refusal) => format!("{refusal:?}"),
        }
    }
}
