//! Generated documents with anchors, aliases and merge keys mean the same here as to an independent
//! parser.

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use serde_json::Value;

#[rustfmt::skip]
const SCALARS: &[&str] = &[
    "a", "two words", "10.0.0.1:80", "http://a/b#c", "a!b", "grün", "no", "on", "1.2.3", "0", "-7", "2.5", "true", "null", "~",
    "''", "'1.10'", "'! test'", "'it''s'", r#""a\n\u00e9""#, r#""*a""#, "!!str 5",
];

#[derive(Clone, Debug)]
enum Node {
    Scalar(&'static str),
    /// One of the earlier nodes.
    Alias(Index),
    List(Vec<Node>),
    /// The entries, the earlier maps to merge, and the merge key's place among the entries.
    Map(Vec<(String, Node)>, Vec<Index>, Index),
}

fn map(value: impl Strategy<Value = Node>) -> impl Strategy<Value = Node> {
    let entries = btree_map("[a-e]", value, 0..5).prop_map(Vec::from_iter);
    (
        entries.prop_shuffle(),
        vec(any::<Index>(), 0..3),
        any::<Index>(),
    )
        .prop_map(|(entries, merged, place)| Node::Map(entries, merged, place))
}

fn document() -> impl Strategy<Value = Node> {
    let leaf = prop_oneof![3 => select(SCALARS).prop_map(Node::Scalar), 1 => any::<Index>().prop_map(Node::Alias)];
    map(leaf.prop_recursive(
        3,
        30,
        4,
        |inner| prop_oneof![1 => vec(inner.clone(), 0..4).prop_map(Node::List), 3 => map(inner)],
    ))
}

/// Gives every node an anchor, and writes the outer levels in block style.
#[derive(Default)]
struct Writer {
    block_levels: usize,
    anchors: usize,
    complete: Vec<usize>,
    complete_maps: Vec<usize>,
}

impl Writer {
    fn write(&mut self, node: &Node, level: usize) -> String {
        let anchor = self.anchors;
        self.anchors += 1;
        let text = match node {
            Node::Scalar(text) => (*text).to_owned(),
            Node::Alias(_) if self.complete.is_empty() => "first".to_owned(),
            Node::Alias(index) => return format!("*n{}", index.get(&self.complete)),
            Node::List(items) => {
                let items = Vec::from_iter(items.iter().map(|it| self.write(it, level + 1)));
                self.collection(&items, level, "- ", ['[', ']'])
            }
            Node::Map(entries, merged, place) => {
                let merge = self.merge_entry(merged);
                let mut entry = |(key, value): &(String, Node)| {
                    format!("{key}: {}", self.write(value, level + 1))
                };
                let mut entries = Vec::from_iter(entries.iter().map(&mut entry));
                let place = place.index(entries.len() + 1);
                entries.splice(place..place, merge);
                self.complete_maps.push(anchor);
                self.collection(&entries, level, "", ['{', '}'])
            }
        };
        self.complete.push(anchor);
        format!("&n{anchor} {text}")
    }

    fn merge_entry(&self, merged: &[Index]) -> Option<String> {
        self.complete_maps.first()?;
        let aliases = merged
            .iter()
            .map(|it| format!("*n{}", it.get(&self.complete_maps)));
        match &Vec::from_iter(aliases)[..] {
            [] => None,
            [one] => Some(format!("<<: {one}")),
            several => Some(format!("<<: [{}]", several.join(", "))),
        }
    }

    fn collection(
        &self,
        parts: &[String],
        level: usize,
        bullet: &str,
        [open, close]: [char; 2],
    ) -> String {
        if parts.is_empty() || level >= self.block_levels {
            return format!("{open}{}{close}", parts.join(", "));
        }
        let indent = "  ".repeat(level);
        parts
            .iter()
            .map(|part| format!("\n{indent}{bullet}{part}"))
            .collect()
    }
}

proptest! {
    #[test]
    fn documents_mean_the_same_to_both_parsers(root in document(), block_levels in 0..5_usize) {
        let text = Writer { block_levels, ..Writer::default() }.write(&root, 0);
        let options = serde_saphyr::options! { strict_booleans: true };
        let expected: Value = serde_saphyr::from_str_with_options(&text, options).expect(&text);
        prop_assert_eq!(keystead_yaml::from_str::<Value>(&text), Ok(expected), "{}", text);
    }

    #[test]
    fn scalars_mean_the_same_as_to_yaml_serde(
        value in r#"[-+]{0,2}(0[xob]|\.)?[-+]?[0-9_.ef]{1,5}|[0-9]{17,19}|[|>][-+]?(\n  [ab][ab #]{0,3}\n?){1,3}|"(a| |\n|\\t){0,5}"|"#,
    ) {
        let text = format!("key: {value}");
        let read = keystead_yaml::from_str_like_etcd(&text).ok().map(|it| it.0);
        prop_assert_eq!(read, yaml_serde::from_str::<Value>(&text).ok());
    }

    #[test]
    fn no_text_causes_a_panic(text in r#"([-:,?#&*!|>'"%a1~ \[\]{}\n]|<<: |!!|---|: |- ){0,24}"#) {
        let _ = keystead_yaml::from_str::<Value>(&text);
        let _ = keystead_yaml::from_str_like_etcd(&text);
    }
}
