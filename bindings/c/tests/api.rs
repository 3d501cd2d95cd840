//! Every method of `bindings/api.toml` has a C function, which a scenario calls, and every scenario
//! runs. Every function is misused, too.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use toml::{Table, Value};

fn here(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn read(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn table(path: &str) -> Table {
    read(here(path)).parse().expect("it is TOML")
}

/// The functions of the library that a text calls or declares.
fn functions(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"_(".contains(c));
    let calls = words.flat_map(|word| word.split_inclusive('('));
    let names = calls.filter_map(|call| call.strip_suffix('('));
    // The typed waits are generated from the other functions.
    let names = names.filter(|name| !name.starts_with("ks_wait_"));
    names.filter(|name| name.starts_with("ks_")).collect()
}

/// The text of all scenarios.
fn scenarios() -> String {
    let files = fs::read_dir(here("tests/scenarios")).expect("it is a directory");
    let files = files.map(|file| read(file.expect("it can be listed").path()));
    files.collect::<Vec<String>>().join("\n")
}

/// Whether C must have a method. `only` and `without` name the languages that have it, or lack it.
fn is_wanted(entry: &Value) -> bool {
    let lists_c = |key| Some(entry.get(key)?.get("c").is_some());
    lists_c("only").unwrap_or(true) && !lists_c("without").unwrap_or(false)
}

#[test]
fn every_method_has_a_function_that_a_scenario_calls() {
    let mut api = table("../api.toml");
    api.remove("scenarios");
    api.remove("lifetimes");
    let (header, scenarios) = (read(here("include/keystead.h")), scenarios());
    let (declared, called) = (functions(&header), functions(&scenarios));
    for (class, methods) in &api {
        for (method, entry) in methods.as_table().expect("a class is a table") {
            let function = entry.get("c").and_then(Value::as_str);
            assert_eq!(
                function.is_some(),
                is_wanted(entry),
                "`c` of {class}.{method}"
            );
            let Some(function) = function else { continue };
            assert!(declared.contains(function), "{function} does not exist");
            assert!(
                called.contains(function),
                "no scenario calls {function} for {class}.{method}"
            );
        }
    }
}

#[test]
fn every_scenario_runs() {
    let mut api = table("../api.toml");
    api.remove("lifetimes");
    let others = api.remove("scenarios").expect("it is there");
    let others = others["names"].as_array().expect("a list").clone();
    let classes = api.values().filter_map(Value::as_table);
    let entries = classes.flat_map(|methods| methods.values().cloned());
    let named = entries.filter(|entry| entry.get("only").is_none());
    let runs = scenarios();
    for entry in named.chain(others) {
        let scenario = entry.get("scenario").unwrap_or(&entry);
        let scenario = scenario.as_str().expect("a name");
        for run in ["DO", "SCENARIO"] {
            assert!(
                runs.contains(&format!("{run}({scenario})")),
                "{run}({scenario})"
            );
        }
    }
}

/// The tests of each language check that the listed methods exist, so this holds for all of them.
#[test]
fn every_long_lived_object_can_be_closed() {
    let mut api = table("../api.toml");
    let lifetimes = api.remove("lifetimes").expect("it is there");
    for (class, methods) in &api {
        let has = |method: &str| methods.get(method).is_some();
        let mut waits = ["next", "changed", "lost"].into_iter().filter(|it| has(it));
        let Some(lifetime) = lifetimes.get(class) else {
            assert_eq!(waits.next(), None, "{class} is not in [lifetimes]");
            continue;
        };
        let listed = lifetime["waits"].as_array().expect("a list");
        assert!(waits.all(|it| listed.contains(&it.into())), "{class}");
        let needed = listed.iter().chain([&lifetime["close"]]);
        for method in needed.chain(lifetime.get("health")) {
            let method = method.as_str().expect("a name");
            assert!(has(method), "{class}.{method}");
        }
    }
}

/// What programs in C++ call directly, or have other means for.
const ONLY_IN_C: [&str; 14] = [
    "ks_text",
    "ks_key",
    "ks_prefix",
    "ks_from_key",
    "ks_between",
    "ks_put_if",
    "ks_job_list",
    "ks_set_log",
    "ks_submit",
    "ks_queue_new",
    "ks_queue_descriptor",
    "ks_queue_next",
    "ks_set_threads",
    "ks_version",
];

#[test]
fn every_function_has_a_method_in_cpp() {
    let files = fs::read_dir(here("include/keystead")).expect("it is a directory");
    let files = files.map(|file| file.expect("it can be listed").path());
    let files = files.filter(|file| file.extension() == Some("hpp".as_ref()));
    let files = files.map(read);
    let cpp = files.collect::<Vec<String>>().join("\n");
    let used: BTreeSet<&str> = cpp
        .split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
        .collect();
    let header = read(here("include/keystead.h"));
    let declared = functions(&header);
    let missing = declared
        .difference(&used)
        .filter(|name| !ONLY_IN_C.contains(name));
    assert_eq!(missing.collect::<Vec<_>>(), Vec::<&&str>::new());
}

#[test]
fn every_function_is_misused() {
    let (header, misuse) = (
        read(here("include/keystead.h")),
        read(here("tests/misuse.c")),
    );
    let (declared, misused) = (functions(&header), functions(&misuse));
    let missing: Vec<_> = declared.difference(&misused).collect();
    assert!(missing.is_empty(), "{missing:?}");
}
