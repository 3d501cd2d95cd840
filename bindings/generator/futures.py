"""Gives each suspending function of Kotlin a twin for Java, which returns a `CompletableFuture`.

A class of `io.keystead.async` wraps the class of the same name in `io.keystead`. It gets the twins of the functions whose names it does
not have yet, with the same comments.
"""

import re
from collections.abc import Iterator

from .source import BINDINGS, Files, Refused, by_hand, with_generated

PACKAGE = BINDINGS / "kotlin/src/main/kotlin/io/keystead"
WIDTH = 140

# The name and the text of a class, up to its closing brace.
CLASS = re.compile(r"^public (?:open )?class (\w+)\b.*\n(?:(?:[ )].*)?\n)*(?=\})", re.MULTILINE)
SUSPENDING = re.compile(
    r"^(?P<comment>    /\*\*(?:(?!\*/).)*\*/\n)    public suspend fun (?P<generic><[^>]+> )?(?P<name>\w+)"
    r"\((?P<parameters>.*?)\)(?:: (?P<result>[^\n]+?))? [={]",
    re.MULTILINE | re.DOTALL,
)
# Every Java object has a method `wait` already.
RENAMED = {"wait": "await"}
# Java cannot name these value classes, so it passes their numbers.
NUMBERS = {"Revision", "LeaseId"}
# Java has other types for these, and for the classes of its own package.
NOT_FOR_JAVA = NUMBERS | {"Duration", "Flow"}


def files() -> Files:
    """The files of `io.keystead.async`."""
    kotlin = "".join(path.read_text() for path in sorted(PACKAGE.glob("*.kt")))
    java = {path: path.read_text() for path in sorted(PACKAGE.glob("async/*.kt"))}
    originals = {found[1]: found[0] for found in CLASS.finditer(kotlin)}
    wrapped = _types("".join(java.values()))
    shared = _types(kotlin) - wrapped

    def completed(found: re.Match[str]) -> str:
        code = by_hand(found[0])
        inner = re.search(rf"val (\w+): io\.keystead\.{found[1]}\b", code)
        twins = _twins(originals[found[1]], code, inner[1], wrapped | NOT_FOR_JAVA) if inner else []
        return with_generated(code, list(twins), indent="    ")

    return {path: _with_imports(CLASS.sub(completed, code), shared) for path, code in java.items()}


def _types(code: str) -> set[str]:
    return set(re.findall(r"^public (?:\w+ )*(?:class|interface) (\w+)", code, re.MULTILINE))


def _twins(original: str, wrapper: str, inner: str, foreign: set[str]) -> Iterator[str]:
    for function in SUSPENDING.finditer(original):
        name = RENAMED.get(function["name"], function["name"])
        if not re.search(rf"\bfun (<[^>]+> )?{name}\(", wrapper):
            yield _twin(function, name, inner, foreign)


def _twin(function: re.Match[str], name: str, inner: str, foreign: set[str]) -> str:
    parameters, arguments = [], []
    for parameter in filter(None, re.split(r",\s*(?![^<]*>)", function["parameters"].strip())):
        argument, _, kind = parameter.partition(": ")
        parameters.append(f"{argument}: Long" if kind in NUMBERS else parameter)
        arguments.append(f"{kind}({argument})" if kind in NUMBERS else argument)
    declared, result = ", ".join(parameters), function["result"] or "Unit"
    if function["generic"] or "->" in declared or foreign & set(re.findall(r"\w+", f"{declared} {result}")):
        raise Refused(f"Java needs other types for {inner}.{name}: write its twin in io.keystead.async by hand")
    result, start = ("Void?", "done") if result == "Unit" else (result, "future")
    head = f"    public fun {name}({declared}): CompletableFuture<{result}> ="
    body = f"{start} {{ {inner}.{function['name']}({', '.join(arguments)}) }}"
    between = " " if len(head) + len(body) < WIDTH else "\n        "
    overloads = "    @JvmOverloads\n" if " = " in declared else ""
    return f"{function['comment']}{overloads}{head}{between}{body}\n"


def _with_imports(code: str, shared: set[str]) -> str:
    """Imports exactly those of the `shared` types that `code` names outside comments."""
    lines = re.search(r"(?:^import .*\n)+", code, re.MULTILINE)
    if lines is None:
        return code
    rest = code[lines.end() :]
    used = shared & set(re.findall(r"(?<![.\w])\w+", re.sub(r"/\*.*?\*/", "", rest, flags=re.DOTALL)))
    others = [line for line in lines[0].splitlines(keepends=True) if not re.match(r"import io\.keystead\.[A-Z]", line)]
    return code[: lines.start()] + "".join([f"import io.keystead.{name}\n" for name in sorted(used)] + others) + rest
