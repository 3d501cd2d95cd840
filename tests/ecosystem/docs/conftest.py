"""The fixture of the tests that need several hosts, and the report of skips to `tests/run`."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from hosts import Site


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    if report.skipped and isinstance(report.longrepr, tuple):
        with Path(os.environ.get("KEYSTEAD_SKIPS", os.devnull)).open("a") as skips:
            skips.write(f"{report.nodeid}: {report.longrepr[2].removeprefix('Skipped: ')}\n")


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with contextlib.ExitStack() as cleanup:
        yield Site(tmp_path, cleanup)
