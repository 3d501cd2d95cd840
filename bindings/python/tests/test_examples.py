"""Every example in the docstrings runs, and prints what it says."""

import ast
import asyncio
import contextlib
import doctest
import inspect
import io

import pytest

import keystead

# Members of types other than these have docstrings of Python's own.
DOCUMENTED = (type(keystead), type, type(keystead.set_io_threads), property)


def documented():
    """The package, its public names and their members, by the name that `help` takes."""
    yield "keystead", keystead
    for name in keystead.__all__:
        public = getattr(keystead, name)
        yield name, public
        if inspect.isclass(public):
            for member, value in inspect.getmembers(public):
                yield f"{name}.{member}", value


def examples():
    """The examples of each docstring that has some."""
    for name, value in documented():
        if isinstance(value, DOCUMENTED) and value.__doc__ and (found := PARSER.get_examples(value.__doc__)):
            yield name, found


PARSER = doctest.DocTestParser()
EXAMPLES = dict(examples())


def test_both_clients_have_examples_for_the_same_methods():
    def methods(client):
        return {name.partition(".")[2] for name in EXAMPLES if name.partition(".")[0] == client}

    assert methods("Client") == methods("AsyncClient") and len(methods("Client")) > 15


def no_forgotten_await(value):
    """Prints the value of an expression, as the interpreter does."""
    assert not inspect.isawaitable(value), "the example does not await its call"
    if value is not None:
        print(repr(value))


@pytest.mark.parametrize("name", EXAMPLES)
def test_an_example_runs_as_it_is_printed(name, keystead_member, prefix, monkeypatch):
    monkeypatch.setattr("sys.displayhook", no_forgotten_await)
    kind = keystead.AsyncClient if name.startswith("Async") else keystead.Client
    awaits = False
    with asyncio.Runner() as runner:
        client = kind(keystead_member.endpoint, namespace=prefix)
        names = {"keystead": keystead, "client": client, "Key": keystead.Key}
        for example in EXAMPLES[name]:
            source = example.source.replace("http://127.0.0.1:2379", keystead_member.endpoint)
            code = compile(source, name, "single", flags=ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
            printed = io.StringIO()
            with contextlib.redirect_stdout(printed):
                running = eval(code, names)
                if inspect.iscoroutine(running):
                    awaits = True
                    runner.run(running)
            assert example.want in printed.getvalue()
        assert awaits == name.startswith("Async") or name == "Server"
        client.close() if kind is keystead.Client else runner.run(client.close())
