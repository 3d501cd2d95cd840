"""Prints a version of `keystead/__init__.py` for pdoc. docs/build-reference runs it on a copy of the package.

pdoc reads neither the stubs of private modules nor the methods of private base classes. So this version defines the
public classes again, with the signatures of their stubs and the docstrings of their implementations.
"""

import ast
import copy
import inspect
from pathlib import Path

import keystead

PACKAGE = Path(keystead.__file__).parent


def documented(stub: ast.ClassDef, stubs: dict[str, ast.ClassDef]) -> ast.ClassDef:
    real = getattr(keystead, stub.name, None)
    if real is None:
        return stub
    private = [base for base in stub.bases if ast.unparse(base).startswith("_")]
    stub.bases = [base for base in stub.bases if base not in private]
    stub.body += [copy.deepcopy(member) for base in private for member in stubs[ast.unparse(base)].body]
    for member in stub.body:
        if isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef):
            member.decorator_list = [each for each in member.decorator_list if ast.unparse(each) != "overload"]
            if not member.name.startswith("_") or real in (keystead.Client, keystead.AsyncClient):
                describe(member, getattr(real, member.name))
    describe(stub, real)
    return stub


def describe(node: ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef, real: object) -> None:
    if ast.get_docstring(node) is None and (text := inspect.getdoc(real)):
        node.body.insert(0, ast.Expr(ast.Constant(text)))


def main() -> None:
    docstring, *code = ast.parse((PACKAGE / "__init__.py").read_text()).body
    nodes = [node for path in sorted(PACKAGE.glob("*.pyi")) for node in ast.parse(path.read_text()).body]
    stubs = {node.name: node for node in nodes if isinstance(node, ast.ClassDef)}
    # The imports and type variables of the stubs come first, because the imports would replace the new classes.
    code += [node for node in nodes if isinstance(node, ast.Import | ast.ImportFrom | ast.Assign)]
    code += [documented(stub, stubs) for name, stub in stubs.items() if name in [*keystead.__all__, "Opening"]]
    print(ast.unparse(ast.Module([docstring], [])), "from __future__ import annotations", sep="\n")
    print(*map(ast.unparse, code), '__all__ += ["Opening"]', sep="\n")


main()
