"""Writes the Rust between each language and the facade, for the methods of forwarded.idl."""

import re
from collections.abc import Callable
from operator import attrgetter

from . import idl
from .idl import Method
from .kinds import OBJECTS, Kind
from .source import BINDINGS, Files, by_hand, formatted, with_generated

_HEAD = "//! The calls that only pass their arguments on. `bindings/generate` writes this file from `bindings/forwarded.idl`.\n\n"

Imports = dict[str, str]
"""Modules, each with the names that generated code may use from it."""

_FACADE: Imports = {
    "std::path": "PathBuf",
    "std::time": "Duration",
    "keystead_client::bytes": "Bytes",
    "crate::call": "Call",
    "crate::client": "Client",
}
_PYTHON: Imports = {
    "std::path": "PathBuf",
    "keystead_facade": "Alarm Compact Permission",
    "pyo3": "Bound PyAny PyResult pymethods",
    "crate::args": "Data LeaseId DurationArg MemberId Natural Ttl keys length most one_key variant",
    "crate::call": "Call",
    "crate::objects": " ".join(OBJECTS),
}
_KOTLIN: Imports = {
    "keystead_facade": "Alarm Compact Permission Result " + " ".join(OBJECTS),
    "crate::arguments": "Arguments",
    "crate::method": "Method",
    "crate": "named",
}
_C: Imports = {
    "std::ffi": "c_char c_int",
    "keystead_facade": "Alarm Compact Permission",
    "keystead_facade::arguments": "batch_size natural",
    "crate::arguments": "duration flag ks_bytes ks_keys optional_text required_path text texts ttl",
    "crate::call": "ks_call prepare prepare_loss prepare_read",
    "crate::client": "ks_client",
    "crate::lock": "ks_guard",
    "crate": "handles",
}


def files() -> Files:
    """A file of the facade and of Python's and Kotlin's native half; the ends of C's files and of its test of wrong arguments."""
    methods = list(idl.methods())
    rust = {
        BINDINGS / "facade/src/forwarded.rs": _HEAD + _facade([method for method in methods if method.result]),
        BINDINGS / "python/src/forwarded.rs": _HEAD + _python(methods),
        BINDINGS / "kotlin/src/forwarded.rs": _HEAD + _kotlin(methods),
    }
    in_c = [method for method in methods if method.c]
    for path in (BINDINGS / "c/src").glob("*.rs"):
        code = path.read_text()
        here = [method for method in in_c if method.subject == path.stem]
        if here or by_hand(code) != code:
            rust[path] = _c(here, by_hand(code))
    misuse = BINDINGS / "c/tests/misuse.c"
    fresh = {path: formatted(code, "rustfmt", "--edition=2024") for path, code in rust.items()}
    return fresh | {misuse: _misuse(in_c, by_hand(misuse.read_text()))}


def _arguments(method: Method, form: Callable[[Kind], str]) -> str:
    each = (form(kind).replace("$", name) for name, kind in method.arguments.items())
    return ", ".join(filter(None, each))


def _parameters(method: Method, field: str) -> str:
    """The object and the arguments, as one field of `Kind` has them."""
    form = attrgetter(field)
    return ", ".join(filter(None, [form(method.owner), _arguments(method, form)]))


def _call(method: Method, field: str) -> str:
    form = attrgetter(field)
    return f"{form(method.owner)}.{method.name}({_arguments(method, form)})"


def _uses(code: str, imports: Imports, known: str = "") -> str:
    """Imports what `code` uses, except for the names in `known`."""
    # Comments, texts, methods and the names of parameters need no import.
    code = re.sub(r'//.*|"[^"]*"|\.\w+|\w+: ', " ", code)
    used = set(re.findall(r"\w+", code)) - set(re.findall(r"\w+", known))
    groups = {"std": "", "other": "", "crate": ""}
    for module, names in imports.items():
        if wanted := [name for name in names.split() if name in used]:
            root = module.partition("::")[0]
            groups[root if root in groups else "other"] += f"use {module}::{{{', '.join(wanted)}}};\n"
    return "\n".join(filter(None, groups.values()))


def _facade(methods: list[Method]) -> str:
    functions = "\n".join(
        f"/// Creates a call of [`keystead_client::Client::{method.name}`].\n"
        f"pub fn {method.name}(&self, {_arguments(method, lambda kind: '$: ' + kind.rust)}) -> Call<{method.result}> {{\n"
        f"self.call(move |client| async move {{ client.{method.name}({', '.join(method.arguments)}).await }})\n}}\n"
        for method in methods
    )
    code = f"impl Client {{\n{functions}}}"
    others = {"Option", "String", "Vec", *" ".join(_FACADE.values()).split()}
    types = set(re.findall(r"\b[A-Z]\w+", re.sub("//.*", "", code))) - others
    return f"{_uses(code, _FACADE | {'keystead_client': ' '.join(types)})}\n{code}"


def _python(methods: list[Method]) -> str:
    code = ""
    for owner in dict.fromkeys(method.owner for method in methods):
        functions = []
        for method in (method for method in methods if method.owner == owner):
            call = _call(method, "python.value") + ".into()"
            result, body = ("PyResult<Call>", f"Ok({call})") if "?" in call else ("Call", call)
            parameters = _parameters(method, "python.parameters")
            functions.append(f"fn {method.name}({parameters}) -> {result} {{ {body} }}\n")
        code += f"\n#[pymethods]\nimpl {owner.rust} {{\n" + "\n".join(functions) + "}\n"
    return _uses(code, _PYTHON) + code


def _kotlin(methods: list[Method]) -> str:
    """Leaves out the methods that no Kotlin code requests."""
    sources = "".join(path.read_text() for path in (BINDINGS / "kotlin/src/main").rglob("*.kt"))
    arms = ""
    for method in methods:
        name = f'"{method.owner.rust}.{re.sub("_(.)", lambda letter: letter[1].upper(), method.name)}"'
        if name in sources:
            arms += f"        {name} => {_call(method, 'kotlin')}.into(),\n"
    code = (
        "#[rustfmt::skip]\npub(crate) fn method(method: &str, args: &mut Arguments<'_>) -> Result<Option<Method>> {\n"
        f"    Ok(Some(match method {{\n{arms}        _ => return Ok(None),\n    }}))\n}}"
    )
    return f"{_uses(code, _KOTLIN)}\n{code}"


def _c(methods: list[Method], code: str) -> str:
    functions = [_c_function(method) for method in methods]
    declared = " ".join(re.findall(r"^use [^;]+;|^pub struct \w+", code, re.MULTILINE))
    # A module on the way to a name is not imported, unless with `self`.
    known = re.sub(r"\w+::(?!\{self)", "", declared)
    uses = _uses("".join(functions), _C, known)
    return with_generated(code, [uses, *functions] if uses else functions)


def _c_function(method: Method) -> str:
    parameters, body = _parameters(method, "c.parameters"), f"Ok({_call(method, 'c.value')})"
    prepare = "prepare_read" if method.is_read_only else "prepare"
    if method.name == "lost":
        owner = _call(method, "c.value").removesuffix(".lost(None)")
        prepare, body = "prepare_loss", f"{{ let held = {owner}; Ok((held.lost(None), move || held.state())) }}"
    unsafe = safety = ""
    if re.search(r"\*const|ks_bytes|ks_keys", parameters):
        unsafe, body = "unsafe ", f"unsafe {{ {body} }}"
        safety = "// SAFETY: the program passes valid pointers, as the header says.\n"
    return (
        f'{method.comment}#[unsafe(no_mangle)]\npub {unsafe}extern "C" fn {method.c}({parameters}) -> *mut ks_call {{\n'
        f"{safety}{prepare}(|| {body})\n}}\n"
    )


def _misuse(methods: list[Method], code: str) -> str:
    """Leaves out the functions that `code` calls already, because they are slow or would harm its cluster."""
    calls = [f"{method.c}({_parameters(method, 'misused')})" for method in methods if f"{method.c}(" not in code]
    cases = "".join(f"    case {number}: return {call};\n" for number, call in enumerate(calls))
    switch = f"    switch (chance({len(calls)})) {{\n{cases}    default: return NULL;\n    }}\n"
    return with_generated(code, [f"static ks_call *forwarded_call(void) {{\n{switch}}}\n"])
