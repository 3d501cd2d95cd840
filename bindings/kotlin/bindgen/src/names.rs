//! Kotlin names each native method by a string such as `"Kv.put"`, and the Rust side matches the
//! same string. No compiler sees both, so this file compares the sources: every name must stand on
//! both sides.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

/// What precedes a name in Kotlin: the constructor `Request`, or a class's function `request`.
const REQUEST: &str = "equest(";

/// The names of methods, each with a file and line that has it.
type Names = BTreeMap<String, String>;

/// Compares the names in the Kotlin and the Rust files below `sources`.
///
/// # Errors
/// A file cannot be read, or a name stands on one side only. The message lists each such name with
/// its place.
pub(crate) fn check(sources: &Path) -> Result<()> {
    let (mut requested, mut served) = (Names::new(), Names::new());
    collect(sources, "kt", REQUEST, &mut requested)?;
    collect(sources, "rs", "", &mut served)?;
    let mistakes = compare(&requested, &served);
    ensure!(mistakes.is_empty(), "{}", mistakes.join("\n"));
    Ok(())
}

fn collect(path: &Path, extension: &str, lead: &str, names: &mut Names) -> Result<()> {
    let file = path.display().to_string();
    if path.is_dir() {
        for entry in fs::read_dir(path).context(file)? {
            collect(&entry?.path(), extension, lead, names)?;
        }
    } else if path.extension().is_some_and(|found| found == extension) {
        let code = fs::read_to_string(path).with_context(|| file.clone())?;
        names.extend(find(&file, &code, lead));
    }
    Ok(())
}

/// The strings in `code` that follow `lead` and have the form `Noun.verb`.
fn find(file: &str, code: &str, lead: &str) -> Names {
    let opening = format!("{lead}\"");
    let mut names = Names::new();
    for (number, line) in (1..).zip(code.lines()) {
        let starts = line.split(&opening).skip(1);
        let strings = starts.filter_map(|rest| rest.split('"').next());
        for name in strings.filter(|string| is_name(string)) {
            names.insert(name.to_owned(), format!("{file}:{number}"));
        }
    }
    names
}

fn is_name(string: &str) -> bool {
    let is_word =
        |word: &str| !word.is_empty() && word.chars().all(|c| c.is_alphanumeric() || c == '_');
    let words = string.split_once('.');
    words.is_some_and(|(noun, verb)| {
        noun.starts_with(char::is_uppercase) && is_word(noun) && is_word(verb)
    })
}

fn compare(requested: &Names, served: &Names) -> Vec<String> {
    let mut mistakes = Vec::new();
    for (these, others, problem) in [
        (requested, served, "the native library has no method"),
        (served, requested, "no Kotlin code requests the method"),
    ] {
        let alone = these.iter().filter(|(name, _)| !others.contains_key(*name));
        mistakes.extend(alone.map(|(name, place)| format!("{place}: {problem} {name}")));
    }
    mistakes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelt_name_is_reported_on_both_sides() {
        let kotlin = "request(\"Kv.get\").text(\"a.b\")\nRequest(\"Kv.putt\")";
        let rust = "\"Kv.get\" | \"Kv.put\" => invalid(\"No such key.\"),";
        assert_eq!(
            compare(&find("Kv.kt", kotlin, REQUEST), &find("kv.rs", rust, "")),
            [
                "Kv.kt:2: the native library has no method Kv.putt",
                "kv.rs:1: no Kotlin code requests the method Kv.put",
            ]
        );
    }

    #[test]
    fn the_sources_have_the_same_names() -> Result<()> {
        check(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../src"))
    }
}
