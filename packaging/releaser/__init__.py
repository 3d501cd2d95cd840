"""Builds the files of a release. `packaging/release` runs this package, and docs/platforms.md lists the files.

`platforms` is the table of platforms. `cargo` compiles for one of them; `archives`, `wheels` and `jar` pack the result.
"""
