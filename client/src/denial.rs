//! Adds the keys and the user to a `PermissionDenied` error. The server's text names neither.

use bytes::Bytes;
use keystead_proto::etcdserverpb::TxnRequest;
use keystead_proto::etcdserverpb::request_op::Request;

use crate::client::Client;
use crate::config::settings::Login;
use crate::types::error::{Error, Kind};
use crate::types::key_range::KeyRange;

/// Separates the server's text from what the client adds.
const DETAILS: &str = " (for ";

/// The most keys of a transaction that a message lists.
const MAX_LISTED: usize = 4;

impl Error {
    /// The message without the keys and the user that the client adds to a `PermissionDenied`
    /// error.
    pub fn server_message(&self) -> &str {
        match self.message.split_once(DETAILS) {
            Some((text, _)) if self.kind == Kind::PermissionDenied => text,
            _ => &self.message,
        }
    }
}

impl Client {
    /// Names the keys from `key` to `end`, which include the namespace, if `error` denies access.
    pub(crate) fn explain(&self, error: Error, key: &Bytes, end: &Bytes) -> Error {
        self.with_details(error, || describe(key, end))
    }

    /// Like [`Client::explain`], for the keys of a transaction. The server does not report which
    /// one it denied.
    pub(crate) fn explain_txn(&self, error: Error, txn: &TxnRequest) -> Error {
        self.with_details(error, || {
            let mut all = Vec::new();
            collect(txn, &mut all);
            if all.len() > MAX_LISTED {
                all[MAX_LISTED] = "another key".to_owned();
            }
            all.join(" or ")
        })
    }

    fn with_details(&self, mut error: Error, keys: impl FnOnce() -> String) -> Error {
        if error.kind == Kind::PermissionDenied && !error.message.contains(DETAILS) {
            error.message = format!(
                "{}{DETAILS}{}, as {})",
                error.message,
                keys(),
                self.caller()
            );
        }
        error
    }

    fn caller(&self) -> String {
        let settings = self.settings();
        match (&settings.login, &settings.tls.identity) {
            (Some(Login::Token(_)), _) => "the user of the token".to_owned(),
            (Some(Login::Password(credentials)), _) => format!("the user {:?}", credentials.user),
            (None, _) if settings.extras.pem.identity.is_some() => {
                "the user of the client certificate".to_owned()
            }
            (None, Some(identity)) => {
                let file = keystead_tls::redact(&identity.certificate.to_string_lossy());
                format!("the user of the certificate {file}")
            }
            (None, None) => "an anonymous user".to_owned(),
        }
    }
}

/// Adds the distinct keys of `txn` to `all`, up to one more than a message lists.
fn collect(txn: &TxnRequest, all: &mut Vec<String>) {
    let add = |all: &mut Vec<String>, keys| {
        if all.len() <= MAX_LISTED && !all.contains(&keys) {
            all.push(keys);
        }
    };
    for op in txn.success.iter().chain(&txn.failure) {
        match &op.request {
            Some(Request::RequestRange(it)) => add(all, describe(&it.key, &it.range_end)),
            Some(Request::RequestPut(it)) => add(all, describe(&it.key, &Bytes::new())),
            Some(Request::RequestDeleteRange(it)) => add(all, describe(&it.key, &it.range_end)),
            Some(Request::RequestTxn(nested)) => collect(nested, all),
            None => {}
        }
    }
    for compare in &txn.compare {
        add(all, describe(&compare.key, &compare.range_end));
    }
}

/// The keys from `key` to `end`, in words.
pub(crate) fn describe(key: &Bytes, end: &Bytes) -> String {
    let first = String::from_utf8_lossy(key);
    match &end[..] {
        [] => format!("the key {first:?}"),
        [0] if key[..] == [0] => "all keys".to_owned(),
        [0] => format!("the keys from {first:?} on"),
        _ if KeyRange::prefix(key.clone()).end == end => format!("the prefix {first:?}"),
        // The items and the claims of a queue.
        [name @ .., b'/', b':'] if key.strip_suffix(b"/0") == Some(name) => {
            format!("the numbered keys below {:?}", first.trim_end_matches('0'))
        }
        _ => format!(
            "the keys from {first:?} to {:?}",
            String::from_utf8_lossy(end)
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::options::{ConnectOptions, Credentials};

    #[test]
    fn a_token_is_neither_shown_nor_given_a_user_name() {
        let client = Client::lazy(ConnectOptions {
            credentials: Some(Credentials::from_token("secret")),
            ..ConnectOptions::default()
        });
        assert_eq!(
            client.expect("it is valid").caller(),
            "the user of the token"
        );
    }

    #[test]
    fn the_range_of_a_queue_is_described_by_its_prefix() {
        for (end, words) in [
            ("jobs/:", r#"the numbered keys below "jobs/""#),
            ("mail/:", r#"the keys from "jobs/0" to "mail/:""#),
        ] {
            assert_eq!(describe(&"jobs/0".into(), &end.into()), words);
        }
    }
}
