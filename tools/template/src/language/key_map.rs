//! The map that `keys` returns. It has the order of the keys, except that the indexes of imported
//! lists count as numbers, so `rules[10]` follows `rules[9]`.

use std::collections::BTreeMap;
use std::sync::Arc;

use minijinja::Value;
use minijinja::value::{Enumerator, Object, ObjectExt};

/// Indexes are padded to the digits of the largest 64-bit number.
const INDEX_DIGITS: usize = 20;

/// The values by their position and their name.
#[derive(Debug)]
struct KeyMap(BTreeMap<(String, Value), Value>);

pub(super) fn of(pairs: impl Iterator<Item = (String, Value)>) -> Value {
    let entries = pairs.map(|(name, value)| ((position(&name), name.into()), value));
    Value::from_object(KeyMap(entries.collect()))
}

impl Object for KeyMap {
    fn get_value(self: &Arc<Self>, name: &Value) -> Option<Value> {
        let key = (position(name.as_str()?), name.clone());
        self.0.get(&key).cloned()
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        self.mapped_rev_enumerator(|it| Box::new(it.0.keys().map(|(_, name)| name.clone())))
    }
}

/// The name with all its indexes padded. The first one lacks its bracket if the prefix ends with it.
fn position(name: &str) -> String {
    let pad = |part: &str| match part.split_once(']') {
        Some((index, rest)) if index.parse::<u64>().is_ok() => {
            format!("{index:0>INDEX_DIGITS$}]{rest}")
        }
        _ => part.to_owned(),
    };
    name.split_inclusive('[').map(pad).collect()
}
