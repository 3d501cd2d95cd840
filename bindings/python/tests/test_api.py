"""The public methods are those of api.toml, and each has a scenario that ran."""

import ast
import inspect
import tomllib

import conftest
import pytest
from servers import REPOSITORY

import keystead

API = tomllib.loads((REPOSITORY / "bindings/api.toml").read_text())
NOUNS = {noun: methods for noun, methods in API.items() if noun not in ("scenarios", "lifetimes")}


def here(methods, face):
    """The methods of a class that Python's sync or asyncio client must have."""
    for name, said in methods.items():
        others_only = "only" in said and "python" not in said["only"]
        if "python" not in said.get("without", {}) and not others_only and said.get("face", face) == face:
            yield name


def public(kind):
    return {name for name, _ in inspect.getmembers(kind) if not name.startswith("_")}


@pytest.mark.parametrize("noun", NOUNS)
def test_each_class_has_the_methods_of_the_table(noun):
    for kind, face in [(getattr(keystead, noun), "sync"), (getattr(keystead, f"Async{noun}"), "asyncio")]:
        assert public(kind) == set(here(NOUNS[noun], face)), kind
        assert inspect.getdoc(kind)
        for name in public(kind) - {"keys", "values", "items"}:
            assert inspect.getdoc(getattr(kind, name)), f"{kind.__name__}.{name} has no docstring"


@pytest.mark.parametrize("noun", API["lifetimes"])
def test_a_long_lived_object_is_a_context_manager_and_its_waits_take_a_timeout(noun):
    for kind, end in [(getattr(keystead, noun), "__exit__"), (getattr(keystead, f"Async{noun}"), "__aexit__")]:
        assert hasattr(kind, end)
        for name in API["lifetimes"][noun]["waits"]:
            assert "timeout" in inspect.signature(getattr(kind, name)).parameters, f"{kind.__name__}.{name}"


def test_the_stubs_have_the_docstrings_that_editors_show():
    stubs = (REPOSITORY / "bindings/python/python/keystead").glob("*.pyi")
    nodes = [node for stub in stubs for node in ast.parse(stub.read_text()).body]
    for kind in nodes:
        if isinstance(kind, ast.ClassDef) and kind.name.removeprefix("Async") in NOUNS:
            for node in [kind, *kind.body]:
                if not getattr(node, "name", "_").startswith("_"):
                    assert ast.get_docstring(node), f"{kind.name}.{node.name}"


def test_the_table_lists_every_class():
    nouns = {name.removeprefix("Async") for name in keystead.__all__ if name.startswith("Async")}
    assert nouns == set(NOUNS)


def test_every_method_has_its_scenario_and_it_was_run(request):
    """Checks the other tests of this run, so it runs last."""
    said = [entry for methods in NOUNS.values() for entry in methods.values()]
    scenarios = {entry["scenario"] for entry in said}
    scenarios |= set(API["scenarios"]["names"])
    names = {f"test_{scenario}" for scenario in scenarios}
    collected = {item.originalname for item in request.session.items}
    if missing := names - collected:
        if request.config.option.file_or_dir or request.config.option.keyword:
            pytest.skip("only some of the tests were selected")
        raise AssertionError(f"these scenarios have no test: {sorted(missing)}")
    unproven = {name for name in names if not conftest.ran.get(name)}
    assert not unproven
