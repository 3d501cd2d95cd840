//! What files are read as, and which are refused.

use std::collections::BTreeMap;

use keystead_yaml::{from_str, from_str_like_etcd};
use serde_json::{Value, json};

#[test]
fn what_would_be_dropped_or_respelled_is_refused_with_its_line() {
    for (rest, cause) in [
        ("b: ! test -e paused", "put the value in quotes"),
        ("b: !test -e paused", "put the value in quotes"),
        ("b: [c, !d {e: f}]", "put the value in quotes"),
        ("b: !!binary aGk=", "put the value in quotes"),
        ("a: 2", "`a` occurs twice"),
        ("b: {<<: {c: 1}, <<: {d: 1}}", "`<<` occurs twice"),
        ("b: {<<: 5}", "neither a map nor a list of maps"),
        ("b: 1.10", "b: YAML reads 1.10 as the number 1.1;"),
        ("b: [1234e56]", "write \"1234e56\" for a string"),
        ("b: +4930123", "as the number 4930123;"),
        ("b: 0x1F", "as the number 31;"),
        ("b: 123456789012345678901234567890", "for a string"),
        ("b: !!int c", "the type of its tag"),
        ("b: c\0d", "character"),
        ("\0b: c", "character"),
        ("b: .inf", "not finite"),
        ("b: *none", "unknown anchor"),
        ("b: {[c]: d}", "a key is a list or a map"),
    ] {
        let error = from_str::<Value>(&format!("a: 1\n\n{rest}\n")).expect_err(rest);
        assert!(
            error.line == 3 && error.message.contains(cause),
            "{rest}: {error}"
        );
    }
    let error = from_str::<Value>("a: 1\n---\n---\nb: 2").expect_err("three documents");
    assert!(error.message.contains("a second document"), "{error}");
    assert!(from_str::<Value>("a: 1\n---\n[").is_err());
}

#[test]
fn a_string_is_the_text_that_the_file_has() {
    let text = "a: &a [1.10, 0x1F, no, True, ~, 007, !!str 1e3]\n1.50: *a\n---\n";
    let read: BTreeMap<String, Vec<String>> = from_str(text).expect("valid");
    assert_eq!(
        read["1.50"],
        ["1.10", "0x1F", "no", "True", "~", "007", "1e3"]
    );
}

#[test]
fn an_alias_means_the_latest_anchor_of_its_name() {
    for (text, expected) in [
        ("[&a 1, &a 2, *a, &b 3]", json!([1, 2, 2, 3])),
        ("[&a 1, *a, &a 2, &b 3, *a]", json!([1, 1, 2, 3, 2])),
        ("[&a 1, &b [*a], &a 2, *b]", json!([1, [1], 2, [1]])),
        ("[&a [&a 1], *a]", json!([[1], 1])),
    ] {
        assert_eq!(from_str(text), Ok(expected), "{text}");
    }
}

#[test]
fn syntax_that_only_libyaml_allows_is_accepted() {
    for text in ["a: [b, -]", "a: [b, '-']# c", "a: [\n\tb,\n\t'-'\n]"] {
        assert_eq!(from_str(text), Ok(json!({"a": ["b", "-"]})), "{text}");
    }
}

#[test]
fn what_etcd_ignores_causes_a_warning() {
    for (text, expected, warned_lines) in [
        ("", json!(null), &[][..]),
        ("# a comment", json!(null), &[]),
        ("a: [\nb\n]\nc: 1.10", json!({"a": ["b"], "c": 1.1}), &[]),
        ("a: 1\na: 2", json!({"a": 2}), &[2]),
        ("a: 1\n---\nb: 2\n---\n", json!({"a": 1}), &[3]),
        ("5: c\na: !secret b", json!({"a": "b", "5": "c"}), &[2]),
        ("<<: {x: 1, y: 1}\ny: 2", json!({"x": 1, "y": 2}), &[]),
        (
            "x: 0\n<<: [{x: 1}, {x: 2, y: 2}]",
            json!({"x": 1, "y": 2}),
            &[1],
        ),
    ] {
        let (value, warnings) = from_str_like_etcd(text).expect(text);
        assert_eq!(value, expected, "{text}");
        assert_eq!(
            Vec::from_iter(warnings.iter().map(|it| it.line)),
            warned_lines,
            "{text}"
        );
    }
}

#[test]
fn nesting_and_aliases_are_limited() {
    let nested = |open: &str, close: &str, depth| open.repeat(depth) + &close.repeat(depth);
    let doublings = (1..100).map(|at| format!("a{at}: &a{at} [*a{0}, *a{0}]\n", at - 1));
    let repeated = |text: String| format!("a: &a {text}\nb: [{}]", "*a,".repeat(250));
    for (text, cause) in [
        (nested("[", "]", 129), "recursion limit"),
        (nested("[", "]", 1_000_000), "recursion limit"),
        (nested("{a: ", "}", 1_000_000), "recursion limit"),
        (nested("- ", "", 100_000), "recursion limit"),
        ("a: &a [*a]".to_owned(), "recursion limit"),
        (
            format!("a0: &a0 x\n{}", String::from_iter(doublings)),
            "aliases add more than 16 MiB",
        ),
        (
            repeated("x".repeat(100_000)),
            "aliases add more than 16 MiB",
        ),
        (
            repeated(format!("0.{}", "1".repeat(100_000))),
            "aliases add more than 16 MiB",
        ),
    ] {
        let error = from_str_like_etcd(&text).expect_err(cause);
        assert!(error.message.contains(cause), "{cause}: {error}");
    }
    assert!(from_str::<Value>(&nested("[", "]", 128)).is_ok());
}
