//! Reads the output of `consul kv export` and of `etcdctl get -w json`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;

use super::keys::Keys;
use super::tree::Node;
use crate::error::Error;

/// The flags with which Consul's clients mark the keys of locks and of semaphores. Without its
/// session, such a key would block the lock forever.
const CONSUL_LOCK_FLAGS: [u64; 2] = [0x2ddc_cbc0_58a5_0c18, 0xe0f6_9a2b_aa41_4de0];

pub(super) fn is_consul(root: &Node) -> bool {
    let is_entry = |it: &Node| it.get("key").and(it.get("flags")).is_some();
    root.items()
        .is_some_and(|items| items.first().is_none_or(is_entry))
}

/// Other tools leave out the flags.
pub(super) fn resembles_consul(root: &Node) -> bool {
    let first = root.items().and_then(|items| items.first());
    first.is_some_and(|it| it.get("key").and(it.get("value")).is_some())
}

pub(super) fn is_etcdctl(root: &Node) -> bool {
    let header = root.get("header");
    header.is_some_and(|it| it.get("cluster_id").or(root.get("kvs")).is_some())
}

pub(super) fn read_consul(root: &Node, keys: &mut Keys) -> Result<(), Error> {
    let no_list = || {
        Error::syntax(
            root.line,
            "expected the list that `consul kv export` prints",
        )
    };
    let mut flagged = 0;
    for entry in root.items().ok_or_else(no_list)? {
        let (key, value) = (field(entry, "key")?, decoded(entry, "value")?);
        // Consul's web UI stores a directory as such a key.
        if key.ends_with('/') && value.is_empty() {
            continue;
        }
        if is_consul_lock(entry) {
            keys.warnings.push(format!(
                "skipped {key:?}, which belongs to a Consul lock or semaphore"
            ));
            continue;
        }
        flagged += usize::from(is_set(entry, "flags"));
        keys.insert(entry.line, key.to_owned().into(), value)?;
    }
    if flagged > 0 {
        keys.warnings.push(format!(
            "Consul's flags are dropped from {flagged} of the keys"
        ));
    }
    Ok(())
}

/// Compares floating-point numbers, because jq and JavaScript round the flags of an edited export.
fn is_consul_lock(entry: &Node) -> bool {
    let flags = entry.text("flags").and_then(|it| it.parse().ok());
    flags.is_some_and(|flags| CONSUL_LOCK_FLAGS.map(|it| it as f64).contains(&flags))
}

pub(super) fn read_etcdctl(root: &Node, keys: &mut Keys) -> Result<(), Error> {
    let incomplete = |cause: &str| Err(Error::Unusable(cause.to_owned()));
    let Some(entries) = root.get("kvs").and_then(Node::items) else {
        return incomplete("the file has no list \"kvs\", so `etcdctl get` has printed no keys");
    };
    if root.text("more") == Some("true") {
        return incomplete("the list of keys is incomplete; run `etcdctl get` without --limit");
    }
    if entries.iter().all(|it| it.get("value").is_none()) {
        return incomplete("no key has a value; run `etcdctl get` without --keys-only");
    }
    let (leased, lasting): (Vec<_>, Vec<_>) = entries.iter().partition(|it| is_set(it, "lease"));
    for entry in lasting {
        // etcdctl omits an empty value.
        let value = entry
            .get("value")
            .map(|_| decoded(entry, "value"))
            .transpose()?;
        keys.insert(
            entry.line,
            decoded(entry, "key")?,
            value.unwrap_or_default(),
        )?;
    }
    if !leased.is_empty() {
        keys.warnings
            .push(format!("keys with a lease are skipped: {}", leased.len()));
    }
    Ok(())
}

fn is_set(entry: &Node, name: &str) -> bool {
    entry.text(name).is_some_and(|number| number != "0")
}

fn field<'a>(entry: &'a Node, name: &str) -> Result<&'a str, Error> {
    let missing = || Error::syntax(entry.line, format!("the entry has no string {name:?}"));
    entry.text(name).ok_or_else(missing)
}

fn decoded(entry: &Node, name: &str) -> Result<Bytes, Error> {
    let line = entry.get(name).unwrap_or(entry).line;
    let bytes = BASE64.decode(field(entry, name)?).map(Bytes::from);
    bytes.map_err(|_| Error::syntax(line, format!("the {name} is not base64")))
}
