"""The commands of the guides for operators work as printed, on a cluster from `keystead init`."""

import re

from hosts import REPOSITORY, Site, sections
from testbed import until

DOCS = REPOSITORY / "docs"
PAGES = [DOCS / "operating.md", *sorted(DOCS.glob("operating-*.md")), *sorted(DOCS.glob("clients-*.md"))]
# The other blocks need a cluster of another kind. test_commands.py checks their options.
BLOCK = re.compile(r"^ *```console\n *# on your machine\n.*?```", re.DOTALL | re.MULTILINE)


def test_the_guides_show_what_happens(site: Site) -> None:
    site.follow(sections("cluster.md")["Set up a secure cluster"])
    until(lambda: site.run("keystead --profile cluster/admin status").startswith("OK"))
    assert site.run("keystead --profile cluster/admin put old/key value") == "OK\n"

    for page in PAGES:
        site.follow("\n".join(BLOCK.findall(page.read_text())))

    assert site.run("keystead --profile cluster/admin get old/key") == ""
    assert "compacted" in site.run("keystead --profile cluster/admin get old/key --rev 3")
    assert "permission denied" in site.run("keystead --profile cluster/billing put other 1")
