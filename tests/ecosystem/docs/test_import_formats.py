"""`keystead import` stores what each format's reference reader finds in seeded random files.

A file's name is its seed. support/yaml compares the syntax of YAML with other parsers.
"""

import io
import json
import os
import shutil
import subprocess
import sys
import tomllib
from base64 import b64decode
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from random import Random

import pytest
from dotenv import dotenv_values
from dotenv.parser import parse_stream
from testbed import Cluster

BINARY = os.environ.get("KEYSTEAD_BIN", Path(sys.executable).parent / "keystead")
FILES = 100 if os.environ.get("KEYSTEAD_TEST_LONG") else 4
ENTRIES = 200
PIECES = [*"abnt07é😀  \t\f=:#!'\"\\", "\\\\", "\\n", "\\u00e9", "${HOME}", "$PATH", "1.10"]


@pytest.fixture(scope="module")
def endpoint() -> Iterator[str]:
    with Cluster(binary=BINARY) as cluster:
        yield cluster.endpoints[0]


def imported(endpoint: str, file: Path) -> dict[str, str]:
    command, prefix = [BINARY, "--endpoints", endpoint, "--command-timeout=60s"], f"{file.name}/"
    subprocess.check_output([*command, "import", file, "--prefix", prefix])
    kvs = json.loads(subprocess.check_output([*command, "get", prefix, "--prefix", "-w", "json"]))["kvs"]
    return {b64decode(kv["key"]).decode().removeprefix(prefix): b64decode(kv.get("value", "")).decode() for kv in kvs}


def files(directory: Path, extension: str, generate: Callable[[Random], str]) -> list[Path]:
    paths = [directory / f"{seed}.{extension}" for seed in range(FILES)]
    for seed, path in enumerate(paths):
        path.write_text(generate(Random(seed)), encoding="utf-8", newline="\r\n" if seed % 2 else "\n")
    return paths


def text(random: Random, more: Sequence[str] = ()) -> str:
    return "".join(random.choices([*PIECES, *more], k=random.randrange(8)))


def flattened(value: object, path: str = "") -> dict[str, str]:
    if isinstance(value, dict):
        parts = [flattened(item, f"{path}/{name}" if path else name) for name, item in value.items()]
    elif isinstance(value, list) and value:
        parts = [flattened(item, f"{path}[{index}]") for index, item in enumerate(value)]
    else:
        return {path: "" if value in (None, []) else str(value).lower() if isinstance(value, bool) else str(value)}
    return {key: item for part in parts for key, item in part.items()}


def test_properties_are_read_as_by_java(endpoint: str, tmp_path: Path) -> None:
    if not shutil.which("javac"):
        pytest.skip("a JDK is missing")

    def entry(random: Random) -> str:
        start = random.choice(["", "", " ", "\n", "#", " !"]) + f"k{random.randrange(ENTRIES)}"
        more = ["\\\nk", "\\\n  k", "\\\n#\nk", "\\\n\nk", "a\\ud83d\\ude00"]
        return start + text(random, more) + random.choice(["=", " = ", ":", " "]) + text(random, more)

    paths = files(tmp_path, "properties", lambda random: "\n".join(entry(random) for _ in range(ENTRIES)))
    output = subprocess.check_output(
        ["java", "-Xlog:disable", Path(__file__).with_name("ReadProperties.java"), *paths], text=True
    )
    for path, line in zip(paths, output.splitlines(), strict=True):
        pairs = (pair.split("=") for pair in line.split())
        expected = {bytes.fromhex(name).decode(): bytes.fromhex(value).decode() for name, value in pairs}
        assert imported(endpoint, path) == expected, path


def test_env_files_are_read_as_by_python_dotenv(endpoint: str, tmp_path: Path) -> None:
    def entry(random: Random) -> str:
        name = random.choice(["K{}", " K.{}", "export K{}", "export{}", "'K {}'", "#{}"]).format(
            random.randrange(ENTRIES)
        )
        quote = random.choice(["", "'", '"'])
        value = quote + text(random, ["\nK"]) + quote
        line = name + random.choice(["=", " = ", "=\t"]) + value + random.choice(["", " ", " # a", "#b", "\n"])
        # python-dotenv also accepts a name without `=`, such as the second line of a value without quotes.
        is_refused = any(it.error or (it.key and it.value is None) for it in parse_stream(io.StringIO(line)))
        return entry(random) if is_refused else line

    for path in files(tmp_path, "env", lambda random: "\n".join(entry(random) for _ in range(ENTRIES))):
        assert imported(endpoint, path) == flattened(dotenv_values(path, interpolate=False)), path


def test_toml_is_read_as_by_tomllib(endpoint: str, tmp_path: Path) -> None:
    def value(random: Random) -> str:
        match random.randrange(6):
            case 0:
                return "[" + ",\n".join(value(random) for _ in range(random.randrange(3))) + "]"
            case 1:
                return "{" + ", ".join(f"a.b{index} = {value(random)}" for index in range(random.randrange(3))) + "}"
            case 2:
                return random.choice(["1.10", "-7", "1e3", "+inf", "true", "2026-01-02", "07:30:00"])
        quote = random.choice(["'", '"', "'''", '"""'])
        return quote + text(random, ["\n", "\\\n "]) + quote

    def entry(random: Random, index: int) -> str:
        start = random.choice(["k{}", "a . k{}", '"é.{}"', "[t.u{}]\nk", "[[list]]\nk"]).format(index)
        line = f"{start} = {value(random)}"
        try:
            tomllib.loads(line)
        except tomllib.TOMLDecodeError:
            return entry(random, index)
        return line

    for path in files(tmp_path, "toml", lambda random: "\n".join(entry(random, index) for index in range(ENTRIES))):
        assert imported(endpoint, path) == flattened(tomllib.loads(path.read_bytes().decode(), parse_float=str)), path


@pytest.mark.parametrize("extension", ["json", "yaml"])
def test_json_is_read_as_by_python(endpoint: str, tmp_path: Path, extension: str) -> None:
    def value(random: Random) -> object:
        match random.randrange(5):
            case 0:
                return [value(random) for _ in range(random.randrange(4))]
            case 1:
                return {f"k{text(random)}": value(random) for _ in range(random.randrange(4))}
        return random.choice([text(random, ["\n", "\0"]), random.random(), random.getrandbits(80), None, False])

    def document(random: Random) -> str:
        values = {f"k{index}": value(random) for index in range(ENTRIES)}
        return json.dumps(values, indent=2, ensure_ascii=extension == "json")

    for path in files(tmp_path, extension, document):
        assert imported(endpoint, path) == flattened(json.loads(path.read_bytes(), parse_float=str)), path
