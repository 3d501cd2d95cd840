//! The headers keystead.h and keystead/wait.h are made from the sources.
//! `KEYSTEAD_UPDATE=1 cargo test -p keystead-c --test header` writes them.

use std::path::Path;

/// The types with a definition in C. cbindgen finds only those that functions mention, and results
/// are untyped pointers.
fn types(sources: &Path) -> Vec<String> {
    let mut types = Vec::new();
    for file in std::fs::read_dir(sources).expect("it is a directory") {
        let file = file.expect("it can be listed").path();
        let text = std::fs::read_to_string(file).expect("it is text");
        let public = text.lines().filter_map(|line| {
            let declared = line.strip_suffix(" {")?;
            let name = declared.strip_prefix("pub struct ");
            name.or_else(|| declared.strip_prefix("pub enum "))
        });
        types.extend(public.map(str::to_owned));
    }
    types.sort();
    types
}

fn package() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The macros that precede the declarations.
fn macros() -> String {
    format!(
        r#"
/* The version of this header. */
#define KS_VERSION "{}"
#define KS_VERSION_MAJOR {}
#define KS_VERSION_MINOR {}
#define KS_VERSION_PATCH {}

/* Ignoring such a result is a mistake: a call that is not run sends nothing, and a result must be freed. */
#if defined(__cplusplus) && __cplusplus >= 201703L
#define KS_MUST_USE [[nodiscard]]
#elif defined(__GNUC__)
#define KS_MUST_USE __attribute__((warn_unused_result))
#else
#define KS_MUST_USE
#endif"#,
        env!("CARGO_PKG_VERSION"),
        env!("CARGO_PKG_VERSION_MAJOR"),
        env!("CARGO_PKG_VERSION_MINOR"),
        env!("CARGO_PKG_VERSION_PATCH"),
    )
}

/// The types and the functions, as cbindgen writes them in this style.
fn declarations(style: cbindgen::Style) -> (String, String) {
    let mut config =
        cbindgen::Config::from_file(package().join("cbindgen.toml")).expect("it is valid");
    config.export.include = types(&package().join("src"));
    config.style = style;
    config.after_includes = Some(macros());
    // All files in the order of `lib.rs`, without asking cargo for the crate's dependencies.
    let bindings = cbindgen::Builder::new()
        .with_config(config)
        .with_src(package().join("src/lib.rs"))
        .generate()
        .expect("the sources can be read");
    let mut fresh = Vec::new();
    bindings.write(&mut fresh);
    let fresh = String::from_utf8(fresh).expect("it is text");
    let (types, functions) = fresh
        .split_once("extern \"C\"")
        .expect("there are functions");
    (types.to_owned(), functions.to_owned())
}

fn main_header() -> String {
    let (types, _) = declarations(cbindgen::Style::Both);
    // The functions can use the short names of the types, which are all declared before them.
    let (_, functions) = declarations(cbindgen::Style::Type);
    let functions = functions
        .replace("\nks_call *", "\nKS_MUST_USE\nks_call *")
        .replace(
            "#endif  /* KEYSTEAD_H",
            "#include \"keystead/wait.h\"\n\n#endif  /* KEYSTEAD_H",
        );
    format!("{types}extern \"C\"{functions}")
}

/// A function that returns a call.
struct Function {
    name: String,
    parameters: String,
    comment: String,
    /// The comment as the header has it, without its delimiters.
    documentation: String,
}

fn one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn functions(header: &str) -> Vec<Function> {
    let declared = header.split("/**").filter_map(|item| {
        let (comment, declaration) = item.split_once("*/\nKS_MUST_USE\nks_call *ks_")?;
        let (name, rest) = declaration.split_once('(')?;
        Some(Function {
            name: name.to_owned(),
            parameters: one_line(rest.split_once(");")?.0),
            comment: one_line(&comment.replace('*', "")),
            documentation: comment.to_owned(),
        })
    });
    declared.collect()
}

/// The type of a call's result, as its comment names it. `None` if it has no result.
fn result_type<'a>(function: &'a Function, all: &'a [Function]) -> Option<&'a str> {
    let quoted_after = |words| function.comment.split_once(words)?.1.split('`').nth(1);
    if function.comment.contains("No result") {
        return None;
    }
    quoted_after("Result: a").or_else(|| {
        let like = quoted_after("Otherwise like").and_then(|like| like.strip_prefix("ks_"));
        let like = all.iter().find(|other| Some(&*other.name) == like);
        let like = like.unwrap_or_else(|| panic!("ks_{} names no result", function.name));
        result_type(like, all)
    })
}

const WAIT_HEAD: &str = r"/* Waits with typed results: ks_wait_NAME(ARGUMENTS, wait_ms, error) is ks_wait(ks_NAME(ARGUMENTS), wait_ms, error). For a call without a result
 * it returns whether the call succeeded. Include keystead.h instead of this file. */

/* This file is generated from the sources in bindings/c/src. */

#ifndef KEYSTEAD_WAIT_H
#define KEYSTEAD_WAIT_H

#ifdef __cplusplus
#define KS_CAST(type, result) static_cast<type *>(result)
#define KS_NULL nullptr
#else
#define KS_CAST(type, result) (type *)(result)
#define KS_NULL NULL
#endif

/** Runs a call like ks_wait, frees its result, and returns whether it succeeded. */
static inline bool ks_succeeds(ks_call *call, int64_t wait_ms, ks_error **error) {
  ks_error *failed = KS_NULL;
  ks_free(ks_wait(call, wait_ms, &failed));
  if (!failed) return true;
  if (error && !*error) {
    *error = failed;
  } else {
    ks_free(failed);
  }
  return false;
}
";

fn wait_header(main_header: &str) -> String {
    let all = functions(main_header);
    let waits = all.iter().map(|function| {
        let Function { name, parameters, documentation, .. } = function;
        let names = parameters.split(',').filter_map(|one| one.rsplit([' ', '*']).next());
        let arguments = names.collect::<Vec<_>>().join(", ");
        let head = format!("ks_wait_{name}({parameters}, int64_t wait_ms, ks_error **error)");
        let call = format!("(ks_{name}({arguments}), wait_ms, error)");
        let comment = format!("\n/**{documentation}*\n * Runs `ks_{name}` and waits as `ks_wait` does.");
        match result_type(function, &all) {
            None => format!("{comment} Returns whether it succeeded.\n */\nstatic inline bool {head} {{\n  return ks_succeeds{call};\n}}\n"),
            Some(result) => format!(
                "{comment} Free the result with `ks_free`.\n */\nKS_MUST_USE\nstatic inline {result} *{head} {{\n  return KS_CAST({result}, ks_wait{call});\n}}\n"
            ),
        }
    });
    let waits: String = waits.collect();
    format!("{WAIT_HEAD}{waits}\n#undef KS_CAST\n#undef KS_NULL\n\n#endif  /* KEYSTEAD_WAIT_H */\n")
}

#[test]
fn the_headers_are_fresh() {
    let main = main_header();
    let wait = wait_header(&main);
    for (name, fresh) in [
        ("include/keystead.h", main),
        ("include/keystead/wait.h", wait),
    ] {
        let header = package().join(name);
        if std::env::var_os("KEYSTEAD_UPDATE").is_some() {
            std::fs::write(&header, &fresh).expect("it can be written");
        }
        let known = std::fs::read_to_string(&header).unwrap_or_default();
        assert!(
            known == fresh,
            "{name} is not fresh: run KEYSTEAD_UPDATE=1 cargo test -p keystead-c --test header"
        );
    }
}
