"""Writes the Rust between a language and the Rust client, for the methods of api.toml that only forward their arguments."""

import re
import tomllib
from collections.abc import Iterator
from typing import NamedTuple

from .source import BINDINGS, Files, Refused, by_hand, formatted, with_generated


class Kind(NamedTuple):
    """How each layer takes an argument. `{0}` stands for its name."""

    rust: str
    python: str
    from_python: str
    from_kotlin: str
    c: str
    from_c: str
    misused: str


_NATURAL = "keystead_facade::arguments::natural({0})?"
KINDS = {
    "Bytes": Kind(
        "keystead_client::bytes::Bytes",
        "crate::args::Data",
        "{0}.0",
        "args.bytes()?",
        "crate::arguments::ks_bytes",
        "unsafe {{ {0}.read() }}?",
        "bytes()",
    ),
    "Flag": Kind("bool", "bool", "{0}", "args.flag()?", "crate::arguments::flag", "{0}.is_set()", "chance(2)"),
    "LeaseId": Kind("i64", "crate::args::LeaseId", "{0}.0", "args.natural()?", "i64", _NATURAL, "integer()"),
    "MemberId": Kind("u64", "crate::args::MemberId", "{0}.0", "args.member_id()?", "u64", "{0}", "(uint64_t)integer()"),
    "Natural": Kind("i64", "crate::args::Natural", "{0}.0", "args.natural()?", "i64", _NATURAL, "integer()"),
    "Text": Kind(
        "String",
        "String",
        "{0}",
        "args.text()?",
        "*const std::ffi::c_char",
        'unsafe {{ crate::arguments::text({0}, "the {0}") }}?',
        "text()",
    ),
}


class Method(NamedTuple):
    """An entry of api.toml with `forwards`."""

    rust: str
    arguments: dict[str, Kind]
    result: str
    kotlin: str
    c: str
    c_file: str
    c_doc: str

    def each(self, field: str) -> str:
        """The arguments of a call, in the form of one field of `Kind`."""
        return ", ".join(getattr(kind, field).format(name) for name, kind in self.arguments.items())

    def declared(self, field: str) -> str:
        """The parameters after the first, with the types of one field of `Kind`."""
        return "".join(f", {name}: {getattr(kind, field)}" for name, kind in self.arguments.items())


def files() -> Files:
    """A file of the facade and of Python's and Kotlin's native half; the ends of C's files and of its test of wrong arguments."""
    methods = list(_methods())
    head = "//! The methods that only forward their arguments. `bindings/generate` writes this file from `bindings/api.toml`.\n\n"
    rust = {
        BINDINGS / "facade/src/forwarded.rs": head + _facade(methods),
        BINDINGS / "python/src/forwarded.rs": head + _python(methods),
        BINDINGS / "kotlin/src/forwarded.rs": head + _kotlin(methods),
    }
    sources = {path.name: path for path in (BINDINGS / "c/src").glob("*.rs")}
    if missing := {method.c_file for method in methods} - sources.keys():
        raise Refused(f"api.toml: bindings/c/src has no file {missing.pop()}; name one with `c_file`")
    for name, path in sources.items():
        code = path.read_text()
        functions = [_c(method) for method in methods if method.c_file == name]
        if functions or by_hand(code) != code:
            rust[path] = with_generated(code, functions)
    misuse = BINDINGS / "c/tests/misuse.c"
    fresh = {path: formatted(code, "rustfmt", "--edition=2024") for path, code in rust.items()}
    return fresh | {misuse: _misuse(methods, by_hand(misuse.read_text()))}


def _methods() -> Iterator[Method]:
    classes = tomllib.loads((BINDINGS / "api.toml").read_text())
    del classes["scenarios"]
    for noun, entries in classes.items():
        for verb, entry in entries.items():
            if "forwards" not in entry:
                continue
            signature = re.fullmatch(r"(\w+)\((.*)\) -> (.+)", entry["forwards"])
            if signature is None or not {"c", "c_doc"} <= entry.keys():
                raise Refused(f"api.toml: {noun}.{verb} needs `c`, `c_doc`, and `forwards` as NAME(ARGUMENTS) -> TYPE")
            rust, parameters, result = signature.groups()
            arguments = {}
            for parameter in filter(None, parameters.split(", ")):
                name, _, kind = parameter.partition(": ")
                if kind not in KINDS:
                    raise Refused(f"api.toml: `{parameter}` of {noun}.{verb} must have one of the kinds {list(KINDS)}")
                arguments[name] = KINDS[kind]
            kotlin = f"{noun}.{re.sub('_(.)', lambda letter: letter[1].upper(), verb)}"
            c_file = entry.get("c_file", f"{noun.lower()}.rs")
            yield Method(rust, arguments, result, kotlin, entry["c"], c_file, entry["c_doc"])


def _facade(methods: list[Method]) -> str:
    types = {name for method in methods for name in re.findall(r"(?<!::)\b[A-Z]\w+", method.result)}
    functions = [
        f"/// Creates a call of [`keystead_client::Client::{method.rust}`].\n"
        f"pub fn {method.rust}(&self{method.declared('rust')}) -> Call<{method.result}> {{\n"
        f"self.call(move |client| async move {{ client.{method.rust}({', '.join(method.arguments)}).await }})\n}}\n"
        for method in methods
    ]
    imports = f"use keystead_client::{{{', '.join(sorted(types - {'Option', 'String', 'Vec'}))}}};\n\n"
    return (
        imports + "use crate::call::Call;\nuse crate::client::Client;\n\nimpl Client {\n" + "\n".join(functions) + "}"
    )


def _python(methods: list[Method]) -> str:
    functions = [
        f"fn {method.rust}(&self{method.declared('python')}) -> Call {{\n"
        f"self.0.{method.rust}({method.each('from_python')}).into()\n}}\n"
        for method in methods
    ]
    imports = "use pyo3::prelude::*;\n\nuse crate::call::Call;\nuse crate::client::Client;\n\n"
    return imports + "#[pymethods]\nimpl Client {\n" + "\n".join(functions) + "}"


def _kotlin(methods: list[Method]) -> str:
    arms = [
        f'"{method.kotlin}" => args.object::<Client>()?.{method.rust}({method.each("from_kotlin")}).into(),\n'
        for method in methods
    ]
    return (
        "use keystead_facade::{Client, Result};\n\nuse crate::arguments::Arguments;\nuse crate::method::Method;\n\n"
        "pub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {\n"
        f"Ok(Some(match method {{\n{''.join(arms)}_ => return Ok(None),\n}}))\n}}"
    )


def _c(method: Method) -> str:
    arguments = method.each("from_c")
    has_pointers = "unsafe" in arguments
    safety = "// SAFETY: the program passes valid pointers, as the header says.\n" if has_pointers else ""
    return (
        "".join(f"/// {line}\n" for line in method.c_doc.splitlines())
        + f'#[unsafe(no_mangle)]\npub {"unsafe " * has_pointers}extern "C" '
        f"fn {method.c}(client: *mut ks_client{method.declared('c')}) -> *mut ks_call {{\n"
        f"{safety}prepare(|| Ok(handles::get(client)?.{method.rust}({arguments})))\n}}\n"
    )


def _misuse(methods: list[Method], code: str) -> str:
    """Leaves out the functions that `code` calls already, such as those that are too slow to be called often."""
    rest = [method for method in methods if f"{method.c}(" not in code]
    calls = [f"{method.c}({', '.join(filter(None, ['any()', method.each('misused')]))})" for method in rest]
    cases = "".join(f"    case {number}: return {call};\n" for number, call in enumerate(calls))
    switch = f"    switch (chance({len(calls)})) {{\n{cases}    default: return NULL;\n    }}\n"
    return with_generated(code, [f"static ks_call *forwarded_call(void) {{\n{switch}}}\n"])
