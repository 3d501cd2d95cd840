"""Every link to the manual, from a page or from the product, leads to a file, and to a heading if it names one.

The index lists every page of the manual.
"""

import re
import subprocess
from collections import Counter
from pathlib import Path

import pytest

REPOSITORY = Path(__file__).parents[3]
PATTERNS = ("*.md", "docs/*.md", "bindings/*/*.md", "packaging/*.md", "tests/*.md", "tests/*/*/*.md")
PAGES = sorted(page for pattern in PATTERNS for page in REPOSITORY.glob(pattern))
README = REPOSITORY / "README.md"
INDEX = REPOSITORY / "docs/README.md"
# Installed releases send their users to these pages, so never remove an entry.
RELEASED = {
    "docs/consul.md": "# Coming from Consul or ZooKeeper",  # the errors of `register` and `template`
    "docs/production.md": "## Sizing",  # the chart's values
    "docs/kubernetes.md": "# Docker and Kubernetes",  # the Containerfile
    "docs/platforms.md": "## Install from a release",  # packaging/release
    "packaging/README.md": "packaging/release",  # its error for a missing tool
}


def prose(page: Path) -> str:
    return re.sub(r"```.*?```", "", page.read_text(), flags=re.DOTALL)


def anchors(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.*)", prose(page), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def resolves(link: str, page: Path) -> bool:
    path, _, anchor = link.partition("#")
    target = page.parent / path if path else page
    return target.exists() and (not anchor or anchor in anchors(target))


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(REPOSITORY)))
def test_the_links_of_a_page_resolve(page: Path) -> None:
    links = re.findall(r"\]\(([^):]+)\)", re.sub(r"`[^`\n]*`", "", prose(page)))
    assert [link for link in links if not resolves(link, page)] == []


def test_the_index_lists_every_page_of_the_manual_once() -> None:
    entries = Counter(re.findall(r"^ *- \[[^\]]+\]\(([^)#]+)\): \S", prose(INDEX), re.MULTILINE))
    pages = [page.name for page in INDEX.parent.glob("*.md") if page != INDEX]
    assert {page: entries[page] for page in pages if entries[page] != 1} == {}


def test_the_pages_that_releases_refer_to_still_cover_their_subjects() -> None:
    for link, subject in RELEASED.items():
        assert resolves(link, README), link
        assert subject in prose(REPOSITORY / link.partition("#")[0]), link


def test_the_references_in_messages_alerts_charts_and_comments_resolve() -> None:
    if not (REPOSITORY / ".git").exists():
        pytest.skip("the sources are not a Git clone")
    search = ["git", "grep", "-IhoE", r"docs/[a-z-]+\.md(#[a-z0-9-]+)?", "--", ":!*.md"]
    links = subprocess.check_output(search, cwd=REPOSITORY, text=True).split()
    assert {link for link in links if not resolves(link, README)} == set()
