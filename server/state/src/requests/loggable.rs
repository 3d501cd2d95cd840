//! Requests as text for the log, in etcd's form: fields by name, values by their size alone, for
//! they may be secrets. The text is cut where it gets long.

use std::fmt::Write as _;

use keystead_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use keystead_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use keystead_proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, request_op,
};
use keystead_proto::internal::{Record, RecordKind};
use prost::Message as _;

use super::request::kind_name;
use crate::nesting;

/// Bytes from which on nothing more is added: a key alone may have a megabyte.
const MAX_BYTES: usize = 2 << 10;

/// A record of the log.
pub fn record(record: &Record) -> String {
    let payload = || record.payload.clone();
    let text = match record.kind() {
        RecordKind::Put => PutRequest::decode(payload())
            .map(|it| ("put", put(&it)))
            .ok(),
        RecordKind::DeleteRange => DeleteRangeRequest::decode(payload())
            .map(|it| ("delete_range", delete_range(&it)))
            .ok(),
        RecordKind::Txn => nesting::decode_txn(&record.payload)
            .map(|it| ("txn", txn(&it)))
            .ok(),
        _ => None,
    };
    match text {
        Some((name, fields)) => format!("{name}:<{fields}>"),
        None => format!("{}:<size:{} >", kind_name(record), record.payload.len()),
    }
}

/// A range.
pub fn range(request: &RangeRequest) -> String {
    Text::of(|text| text.range(request))
}

/// A put.
pub fn put(request: &PutRequest) -> String {
    Text::of(|text| text.put(request))
}

/// A deletion.
pub fn delete_range(request: &DeleteRangeRequest) -> String {
    Text::of(|text| text.delete_range(request))
}

/// A transaction.
pub fn txn(request: &TxnRequest) -> String {
    Text::of(|text| text.txn(request))
}

struct Text(String);

impl Text {
    fn of(write: impl FnOnce(&mut Self)) -> String {
        let mut text = Self(String::new());
        write(&mut text);
        if text.is_full() {
            text.0.push_str("... ");
        }
        text.0
    }

    fn is_full(&self) -> bool {
        self.0.len() >= MAX_BYTES
    }

    fn range(&mut self, request: &RangeRequest) {
        self.key("key", &request.key);
        self.key("range_end", &request.range_end);
        self.number("limit", request.limit);
        self.number("revision", request.revision);
        if request.sort_order() != SortOrder::None {
            self.word("sort_order", request.sort_order().as_str_name());
        }
        if request.sort_target() != SortTarget::Key {
            self.word("sort_target", request.sort_target().as_str_name());
        }
        self.flag("serializable", request.serializable);
        self.flag("keys_only", request.keys_only);
        self.flag("count_only", request.count_only);
        self.number("min_mod_revision", request.min_mod_revision);
        self.number("max_mod_revision", request.max_mod_revision);
        self.number("min_create_revision", request.min_create_revision);
        self.number("max_create_revision", request.max_create_revision);
    }

    fn put(&mut self, request: &PutRequest) {
        self.key("key", &request.key);
        self.number("value_size", request.value.len() as i64);
        self.number("lease", request.lease);
        self.flag("prev_kv", request.prev_kv);
        self.flag("ignore_value", request.ignore_value);
        self.flag("ignore_lease", request.ignore_lease);
    }

    fn delete_range(&mut self, request: &DeleteRangeRequest) {
        self.key("key", &request.key);
        self.key("range_end", &request.range_end);
        self.flag("prev_kv", request.prev_kv);
    }

    fn txn(&mut self, request: &TxnRequest) {
        for compare in &request.compare {
            self.group("compare", |text| text.compare(compare));
        }
        for (branch, operations) in [("success", &request.success), ("failure", &request.failure)] {
            for operation in operations {
                self.group(branch, |text| text.operation(operation));
            }
        }
    }

    fn compare(&mut self, compare: &Compare) {
        if compare.result() != CompareResult::Equal {
            self.word("result", compare.result().as_str_name());
        }
        if compare.target() != CompareTarget::Version {
            self.word("target", compare.target().as_str_name());
        }
        self.key("key", &compare.key);
        match &compare.target_union {
            Some(TargetUnion::Version(version)) => self.number("version", *version),
            Some(TargetUnion::CreateRevision(revision)) => {
                self.number("create_revision", *revision);
            }
            Some(TargetUnion::ModRevision(revision)) => self.number("mod_revision", *revision),
            Some(TargetUnion::Value(value)) => self.number("value_size", value.len() as i64),
            Some(TargetUnion::Lease(lease)) => self.number("lease", *lease),
            None => {}
        }
        self.key("range_end", &compare.range_end);
    }

    fn operation(&mut self, operation: &RequestOp) {
        match &operation.request {
            Some(request_op::Request::RequestRange(request)) => {
                self.group("request_range", |text| text.range(request));
            }
            Some(request_op::Request::RequestPut(request)) => {
                self.group("request_put", |text| text.put(request));
            }
            Some(request_op::Request::RequestDeleteRange(request)) => {
                self.group("request_delete_range", |text| text.delete_range(request));
            }
            Some(request_op::Request::RequestTxn(request)) => {
                self.group("request_txn", |text| text.txn(request));
            }
            None => {}
        }
    }

    fn group(&mut self, name: &str, write: impl FnOnce(&mut Self)) {
        if self.is_full() {
            return;
        }
        self.0.push_str(name);
        self.0.push_str(":<");
        write(self);
        self.0.push_str("> ");
    }

    /// Text as Go's protobuf writes it: what is not ASCII by its octal number.
    fn key(&mut self, name: &str, value: &[u8]) {
        if value.is_empty() || self.is_full() {
            return;
        }
        self.0.push_str(name);
        self.0.push_str(":\"");
        for byte in value.iter().take(MAX_BYTES) {
            match byte {
                b'\n' => self.0.push_str("\\n"),
                b'\r' => self.0.push_str("\\r"),
                b'\t' => self.0.push_str("\\t"),
                b'"' => self.0.push_str("\\\""),
                b'\\' => self.0.push_str("\\\\"),
                b' '..=b'~' => self.0.push(char::from(*byte)),
                _ => self.write(format_args!("\\{byte:03o}")),
            }
        }
        self.0.push_str("\" ");
    }

    fn number(&mut self, name: &str, value: i64) {
        if value != 0 {
            self.write(format_args!("{name}:{value} "));
        }
    }

    fn flag(&mut self, name: &str, value: bool) {
        if value {
            self.word(name, "true");
        }
    }

    fn word(&mut self, name: &str, value: &str) {
        self.write(format_args!("{name}:{value} "));
    }

    fn write(&mut self, arguments: std::fmt::Arguments<'_>) {
        self.0
            .write_fmt(arguments)
            .expect("a String takes all that is written");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_told_without_its_values() {
        let put = PutRequest {
            key: "a\"\u{1}".into(),
            value: "secret".into(),
            lease: 7,
            ..PutRequest::default()
        };
        let range = RangeRequest {
            key: "a".into(),
            range_end: "b".into(),
            limit: 3,
            sort_order: SortOrder::Descend.into(),
            keys_only: true,
            ..RangeRequest::default()
        };
        let txn = TxnRequest {
            compare: vec![Compare {
                key: "a".into(),
                target: CompareTarget::Value.into(),
                target_union: Some(TargetUnion::Value("secret".into())),
                ..Compare::default()
            }],
            success: vec![RequestOp {
                request: Some(request_op::Request::RequestPut(put.clone())),
            }],
            failure: vec![RequestOp {
                request: Some(request_op::Request::RequestRange(range)),
            }],
        };
        let record = |kind: RecordKind, payload: Vec<u8>| {
            super::record(&Record {
                kind: kind.into(),
                payload: payload.into(),
                ..Record::default()
            })
        };
        assert_eq!(
            record(RecordKind::Put, put.encode_to_vec()),
            r#"put:<key:"a\"\001" value_size:6 lease:7 >"#
        );
        assert_eq!(
            record(RecordKind::Txn, txn.encode_to_vec()),
            "txn:<compare:<target:VALUE key:\"a\" value_size:6 > \
             success:<request_put:<key:\"a\\\"\\001\" value_size:6 lease:7 > > \
             failure:<request_range:<key:\"a\" range_end:\"b\" limit:3 sort_order:DESCEND keys_only:true > > >"
        );
    }

    #[test]
    fn a_long_request_is_cut() {
        let put = PutRequest {
            key: vec![b'k'; 1 << 20].into(),
            ..PutRequest::default()
        };
        let operation = RequestOp {
            request: Some(request_op::Request::RequestPut(put)),
        };
        let text = txn(&TxnRequest {
            success: vec![operation; 100],
            ..TxnRequest::default()
        });
        assert!(
            text.len() < 2 * MAX_BYTES && text.ends_with("... "),
            "{text}"
        );
    }

    #[test]
    fn a_record_of_a_later_kind_has_its_name() {
        let recovery = Record {
            kind: keystead_proto::internal::LaterRecordKind::Recovery.into(),
            ..Record::default()
        };
        assert_eq!(record(&recovery), "RECOVERY:<size:0 >");
    }

    #[test]
    fn a_key_is_escaped_as_in_go() {
        let key = "\n\r\t\\";
        let read = range(&RangeRequest {
            key: key.into(),
            ..RangeRequest::default()
        });
        let deleted = record(&Record {
            kind: RecordKind::DeleteRange.into(),
            payload: DeleteRangeRequest {
                key: key.into(),
                ..DeleteRangeRequest::default()
            }
            .encode_to_vec()
            .into(),
            ..Record::default()
        });
        assert_eq!(read, r#"key:"\n\r\t\\" "#);
        assert_eq!(deleted, format!("delete_range:<{read}>"));
    }
}
