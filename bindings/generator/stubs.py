"""Writes the stubs of Python's classes from the annotations of their methods.

The classes for threads and for asyncio, such as `Lock` and `AsyncLock`, inherit their methods from one class, `LockMethods`. A type checker
cannot follow that, so the stub lists the methods in both, each with its own types. It has the docstrings too, for editors.
"""

import ast
import re
import runpy

from .source import BINDINGS, Files, Refused, formatted

PACKAGE = BINDINGS / "python/python/keystead"

# The base classes that make a class one of the two faces.
FACES = {"Blocking", "OnLoop"}
# Base classes that stay in the stubs, because modules without a stub use their private methods.
KEPT_BASES = {"Holding"}
# What the stubs use and the sources need not import, by name.
IMPORTS = {"Any": "typing", "Coroutine": "collections.abc", "Opening": "._modes"}
# Special methods that only report mistakes. In a stub they would hide those from type checkers.
DIAGNOSTICS = {"__bool__", "__del__", "__getattr__"}

Function = ast.FunctionDef | ast.AsyncFunctionDef

_own_examples = runpy.run_path(str(PACKAGE / "_examples.py"))["chosen"]


class Package:
    """The classes of the package, and the module that has each name."""

    def __init__(self) -> None:
        self.modules = {path.stem: ast.parse(path.read_text()) for path in sorted(PACKAGE.glob("_[a-z]*.py"))}
        self.classes: dict[str, ast.ClassDef] = {}
        self.type_variables: dict[str, str] = {}
        self.origins = dict(IMPORTS)
        for module, tree in self.modules.items():
            for node in tree.body:
                if isinstance(node, ast.ClassDef):
                    self.classes[node.name] = node
                    self.origins[node.name] = f".{module}"
                elif isinstance(node, ast.Assign) and re.search("TypeVar|ParamSpec", code := ast.unparse(node)):
                    if self.type_variables.setdefault(ast.unparse(node.targets[0]), code) != code:
                        raise Refused(f"{module}: another module defines this type variable differently: {code}")
                elif isinstance(node, ast.ImportFrom):
                    self.origins |= {name.name: "." * node.level + (node.module or "") for name in node.names}

    def ancestors(self, name: str) -> list[str]:
        """The base classes in this package, each before those that override it."""
        named = [_without_arguments(base) for base in reversed(self.classes[name].bases)]
        bases = [base for base in named if base in self.classes]
        return [each for base in bases for each in [*self.ancestors(base), base]]

    def docstring(self, name: str) -> str | None:
        """The docstring of a class, which may be another's: `__doc__ = LockMethods.__doc__`."""
        for node in self.classes[name].body:
            if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "__doc__":
                return self.docstring(ast.unparse(node.value).removesuffix(".__doc__"))
        return ast.get_docstring(self.classes[name])

    def has_face(self, name: str) -> bool:
        return name in self.classes and not FACES.isdisjoint(self.ancestors(name))


def _without_arguments(base: ast.expr) -> str:
    """The name of a base class, which may be generic."""
    return ast.unparse(base.value if isinstance(base, ast.Subscript) else base)


def files() -> Files:
    """A stub for each module that has a class with a face, or the methods that such classes share."""
    package = Package()
    names = [name for name in package.classes if package.has_face(name) or name.endswith("Methods")]
    modules = {package.origins[name][1:] for name in names}
    return {PACKAGE / f"{module}.pyi": _stub(package, module) for module in sorted(modules)}


def _stub(package: Package, module: str) -> str:
    nodes = package.modules[module].body
    inherited = {base for name in package.classes for base in package.ancestors(name) if not package.has_face(base)}
    classes = [node.name for node in nodes if isinstance(node, ast.ClassDef) and node.name not in inherited]
    code = "\n".join(_class(package, name) for name in classes)
    variables = [line for name, line in package.type_variables.items() if re.search(rf"\b{name}\b", code)]
    code = "\n".join([*variables, code])
    imports = _imports(package, module, code)
    code = f"# bindings/generate writes this file from the annotations in {module}.py.\n\n{imports}{code}"
    name = f"--stdin-filename={PACKAGE / module}.pyi"
    code = formatted(code, "ruff", "check", "--no-cache", "--quiet", "--select=I", "--fix", name)
    return formatted(code, "ruff", "format", "--no-cache", name)


def _imports(package: Package, module: str, code: str) -> str:
    """Imports the names that `code` uses and that `module` does not define."""
    used = {node.id for node in ast.walk(ast.parse(code)) if isinstance(node, ast.Name)}
    origins = {name: origin for name, origin in package.origins.items() if name in used and origin != f".{module}"}
    whole = [name.name for node in package.modules[module].body if isinstance(node, ast.Import) for name in node.names]
    lines = [f"import {name}\n" for name in whole if name in used]
    return "".join(lines + [f"from {origin} import {name}\n" for name, origin in origins.items()])


def _class(package: Package, name: str) -> str:
    """A base class with a face stays a base class, as do `KEPT_BASES`. The members of all others are copied."""
    ancestors = package.ancestors(name)
    of_asyncio = "OnLoop" in ancestors
    bases = [base for base in ancestors if package.has_face(base) or base in KEPT_BASES]
    in_bases = {each for base in bases for each in [*package.ancestors(base), base]}
    bases = [base for base in bases if not any(base in package.ancestors(other) for other in bases)]
    members: dict[str, list[str]] = {}
    for owner in [each for each in ancestors if each not in in_bases] + [name]:
        definition = package.classes[owner]
        generic = [base for base in definition.bases if isinstance(base, ast.Subscript)]
        bases += [ast.unparse(base) for base in generic if _without_arguments(base) not in package.classes]
        own: dict[str, list[str]] = {}
        # Overloads get the docstring of the function that follows them.
        docstrings = {node.name: ast.get_docstring(node) for node in definition.body if isinstance(node, Function)}
        for node in definition.body:
            if isinstance(node, ast.AnnAssign) and not (attribute := ast.unparse(node.target)).startswith("_"):
                own[attribute] = [f"{attribute}: {ast.unparse(node.annotation)}"]
            elif isinstance(node, Function) and _is_public(owner, node):
                # Overloads hide the function that follows them.
                if node.name in own and not node.decorator_list:
                    continue
                method = _method(node, of_asyncio)
                if of_asyncio and owner != name:
                    method = re.sub(r"(?<![\w.])\w+", lambda word: _twin(package, word[0]), method)
                body = _literal(docstrings[node.name], of_asyncio) or ["..."]
                own.setdefault(node.name, []).append("\n    ".join([method, *body]))
        members |= own
    lines = _literal(package.docstring(name), of_asyncio)
    lines += [line for texts in members.values() for text in texts for line in text.splitlines()]
    return f"class {name}({', '.join(bases)}):\n" + "".join(f"    {line}\n" for line in lines or ["..."])


def _literal(docstring: str | None, of_asyncio: bool) -> list[str]:
    """The lines of a docstring in source code, without the examples of the other face."""
    if docstring is None:
        return []
    text = _own_examples(docstring, of_asyncio).replace("\\", "\\\\")
    end = "\n" if "\n" in text or text.endswith('"') else ""
    return f'"""{text}{end}"""'.splitlines()


def _is_public(owner: str, function: Function) -> bool:
    """Whether the stub has a method. It has a special method, such as `__enter__`, if that is annotated."""
    if function.name.startswith("__"):
        return function.returns is not None and function.name not in DIAGNOSTICS
    if not function.name.startswith("_") and function.returns is None:
        raise Refused(f"{owner}.{function.name} needs annotations, from which its stubs are made")
    return not function.name.startswith("_")


def _method(function: Function, of_asyncio: bool) -> str:
    decorators = [ast.unparse(decorator) for decorator in function.decorator_list]
    result = ast.unparse(function.returns or ast.Constant(None))
    # `cleanup_on_error` supplies the argument `taken`, and is otherwise invisible, as are the others.
    invisible = ("cleanup_on_error(", "awaited", "pickled_as_call", "suggests(")
    decorators = [each for each in decorators if not each.startswith(invisible)]
    arguments = ast.unparse(function.args).replace(", taken: list[Any]", "")
    # A stub declares an asynchronous generator without `async`.
    is_async = isinstance(function, ast.AsyncFunctionDef) and not result.startswith("AsyncIterator[")
    result = re.sub(r"^Returns\[(.*)\]$", r"Coroutine[Any, Any, \1]" if of_asyncio else r"\1", result)
    result = re.sub(r"^Opens\[(.*)\]$", r"Opening[\1]" if of_asyncio else r"\1", result)
    head = "".join(f"@{decorator}\n" for decorator in decorators) + "async " * is_async
    return f"{head}def {function.name}({arguments}) -> {result}:"


def _twin(package: Package, word: str) -> str:
    """The class for asyncio that takes the place of `word` in a shared method, or `word` itself."""
    return f"Async{word}" if f"Async{word}" in package.classes else word
