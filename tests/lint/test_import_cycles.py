"""The check for import cycles finds one in each language, and allows what CONTRIBUTING.md allows."""

import subprocess
import sys
from pathlib import Path

import pytest

LIB = "mod a; mod b; pub use a::A; pub use b::B;"
NESTED = {"lib.rs": "mod a; mod b;", "a/mod.rs": "mod x; mod y;", "a/x.rs": "use crate::b::B;", "a/y.rs": ""}
CASES = {
    "between a directory and a file": (True, {**NESTED, "b.rs": "use crate::a::y::Y;"}),
    "between two directories": (True, {**NESTED, "b/mod.rs": "mod z;", "b/z.rs": "use crate::a::y::Y;"}),
    "inside a directory": (True, {**NESTED, "a/x.rs": "use super::y::Y;", "a/y.rs": "use super::x::X;", "b.rs": ""}),
    "from a directory in one direction": (False, {**NESTED, "a/y.rs": "use super::x::X;", "b.rs": ""}),
    "through a re-export": (True, {"lib.rs": LIB, "a.rs": "use crate::B;", "b.rs": "use crate::{A as C, self};"}),
    "by a path in the code": (True, {"lib.rs": LIB, "a.rs": "fn f() { super::b::g() }", "b.rs": "use crate::a;"}),
    "in Python": (True, {"a.py": "from . import b", "b.py": "def f():\n    from .a import g"}),
    "in JavaScript": (True, {"a.js": 'import { b } from "./b.js";', "b.js": 'import { a } from "./a.js";'}),
    "only in a comment": (False, {"lib.rs": LIB, "a.rs": "use crate::B;", "b.rs": "// crate::A"}),
    "only in a test": (False, {"lib.rs": LIB, "a.rs": "use crate::B;", "b.rs": "#[cfg(test)] mod t { use crate::A; }"}),
    "with the enclosing module": (False, {"lib.rs": "mod a; use a::A; struct L(A);", "a.rs": "use super::L;"}),
}


@pytest.mark.parametrize("case", CASES)
def test_modules_that_import_each_other(case, tmp_path):
    is_cycle, files = CASES[case]
    for name, code in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(code)
    command = [sys.executable, Path(__file__).with_name("import-cycles"), tmp_path]
    checked = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (checked.returncode, checked.stderr) == (int(is_cycle), "")
