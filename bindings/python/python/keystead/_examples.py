"""Chooses the examples that `help` shows. The sync and the asyncio client share their methods, and a shared docstring has
each example twice: for threads, and with `await` or `async` for asyncio.

The generator of the stubs runs this file too, so it imports nothing from the package.
"""

import inspect
import re
from types import FunctionType
from typing import TypeVar

_Client = TypeVar("_Client", bound=type)


def own_examples(client: _Client) -> _Client:
    """Keeps only the examples of one client in its docstring and in those of the methods that it inherits."""
    of_asyncio = hasattr(client, "__aenter__")
    client.__doc__ = chosen(client.__doc__, of_asyncio)
    for name, method in inspect.getmembers(client, inspect.isfunction):
        if name not in vars(client) and ">>>" in (method.__doc__ or ""):
            own = FunctionType(method.__code__, method.__globals__, name, method.__defaults__, method.__closure__)
            own.__kwdefaults__ = method.__kwdefaults__
            own.__dict__.update(method.__dict__)
            own.__annotations__ = method.__annotations__
            own.__qualname__ = f"{client.__name__}.{name}"
            own.__doc__ = chosen(method.__doc__, of_asyncio)
            setattr(client, name, own)
    return client


def chosen(doc: str | None, of_asyncio: bool) -> str | None:
    def shown(paragraph: str) -> bool:
        return ">>>" not in paragraph or of_asyncio == bool(re.search(r"\b(async|await)\b", paragraph))

    # There are no docstrings with `python -OO`.
    return doc and "\n\n".join(filter(shown, doc.split("\n\n")))
