"""The language pages have one structure and stay short, and their and the guides' Python snippets print what they promise."""

import inspect
import os
import re
import signal
from typing import Any

import pytest
from snippets import REPOSITORY, SHOWN_ENDPOINT, code_blocks, promised_output, snippets

import keystead

SECTIONS = (
    "Install,Connect,Read and write,Compare-and-swap,Leases,Watch,Configuration,Lock,Election,Discovery,"
    "Stop cleanly,Errors,Testing"
)
LANGUAGES = ["rust", "python", "kotlin", "c"]
IMPORT_OR_TYPE = re.compile(r"import |#include|#\[derive|@Serializable|struct |class |record |    workers: ")
GUIDES = ["clients*.md", "locks.md", "queues.md", "watches.md", "writes.md"]
GUIDE_SNIPPETS = [
    code
    for pattern in GUIDES
    for code in code_blocks("python", "".join(page.read_text() for page in sorted(REPOSITORY.glob(f"docs/{pattern}"))))
]


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_page_has_the_common_sections_and_each_begins_with_a_snippet(language: str) -> None:
    _, *sections, last = (REPOSITORY / f"docs/{language}.md").read_text().split("\n## ")
    assert [section.partition("\n\n```")[0] for section in sections] == SECTIONS.split(",")
    assert last.startswith("Coming from ")


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_new_developer_reads_at_most_6000_words(language: str) -> None:
    pages = ["README.md", "docs/tutorial.md", "docs/concepts.md", f"docs/{language}.md"]
    assert sum(len((REPOSITORY / page).read_text().split()) for page in pages) <= 6000


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_configuration_snippet_is_short_and_reads_the_key_that_its_link_stores(language: str) -> None:
    def section(page: str, title: str) -> str:
        return (REPOSITORY / "docs" / page).read_text().partition(f"\n## {title}\n")[2].partition("\n## ")[0]

    text = section(f"{language}.md", "Configuration")
    assert "(configuration.md#reload-it-in-an-application)" in text
    [key] = re.findall(r"--key (\S+)", section("configuration.md", "Reload it in an application"))
    for code in re.findall(r"```\w+\n(.*?)```", text, re.DOTALL):
        lines = [line for line in code.splitlines() if line and not IMPORT_OR_TYPE.match(line)]
        assert f'"{key}"' in code
        assert len(lines) <= 5, lines


def test_the_rust_statements_of_the_readme_are_among_those_that_are_compiled() -> None:
    [shown] = code_blocks("rust", (REPOSITORY / "README.md").read_text())
    compiled = "".join(code_blocks("rust", (REPOSITORY / "docs/rust.md").read_text()))
    assert [line for line in shown.splitlines() if line not in compiled] == []


@pytest.mark.parametrize("code", snippets("python") + GUIDE_SNIPPETS, ids=lambda code: code.partition("\n")[0])
def test_a_python_snippet_prints_what_it_promises(
    code: str,
    keystead_server: keystead.Server,
    keystead_client: keystead.Client,
    request: pytest.FixtureRequest,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    for variable in [name for name in os.environ if name.startswith(("ETCDCTL_", "KEYSTEAD_PROFILE"))]:
        monkeypatch.delenv(variable)
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", keystead_server.endpoint)
    request.addfinalizer(lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
    names: dict[str, Any] = {} if "import keystead" in code else {"keystead": keystead, "client": keystead_client}
    exec(code.replace(SHOWN_ENDPOINT, repr(keystead_server.endpoint)), names)
    for test in re.findall(r"def (test_\w+)", code):
        names[test](*map(request.getfixturevalue, inspect.signature(names[test]).parameters))
    assert capsys.readouterr().out == promised_output(code)
