"""The fixture of the tests that need several hosts."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest
from hosts import Site


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with contextlib.ExitStack() as cleanup:
        yield Site(tmp_path, cleanup)
