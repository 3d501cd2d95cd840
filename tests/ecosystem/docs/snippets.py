"""Joins the snippets of the README and of a language's page into one program, which examples/run compiles and runs.

    snippets.py source LANGUAGE       prints the program, for c, cpp, kotlin or java
    snippets.py output LANGUAGE       prints what the snippets' `prints` comments promise
    snippets.py reference LANGUAGE    prints the snippets that are only compiled, for c, cpp, kotlin or python
    snippets.py guides DIRECTORY      writes each other Python snippet of the manual to a file, for type checkers

A snippet is a whole program, or statements that use `client`. The right column of a "Coming from" table is one more.
The program deletes all keys at `ETCDCTL_ENDPOINTS` before each snippet. test_language_pages.py runs Python's snippets.
Snippets that include the header in the environment variable `MISSING_HEADER` are left out.
"""

import os
import re
import sys
import textwrap
from pathlib import Path

from reloading import with_edits

REPOSITORY = Path(__file__).resolve().parents[3]
PAGES = {"python": "python", "c": "c", "cpp": "c", "kotlin": "kotlin", "java": "kotlin"}
REFERENCE_PAGES = {
    "python": ["bindings/python*/*.md", "docs/jobs.md"],
    "c": ["bindings/c/REFERENCE.md"],
    "cpp": ["bindings/c/REFERENCE.md"],
    "kotlin": ["bindings/kotlin/REFERENCE.md"],
}
TABLE_LANGUAGES = ("python", "cpp", "java")
SHOWN_ENDPOINT = '"http://127.0.0.1:2379"'
IMPORT = re.compile(r"^(?:#include|using|import) .*\n", re.MULTILINE)

# What the snippets of the reference pages take for granted.
PRELUDES = {
    "c": """
        #include <keystead.h>
        #include <stdio.h>
        #include <unistd.h>
        ks_client *client; ks_error *error; ks_queue *queue; ks_callback callback;
        void *user; uint64_t token; volatile sig_atomic_t running; const char *address;
        void plan_one_step(ks_guard *);
        bool try_send(ks_bytes);
    """,
    "cpp": """
        #include <keystead.hpp>
        #include <iostream>
        using namespace std::chrono_literals;
        extern const keystead::Client client;
        std::string make_plan();
        bool running;
        bool try_send(std::string_view);
    """,
    "kotlin": """
        package reference
        import io.keystead.*
        import io.ktor.http.*
        import io.ktor.server.application.*
        import io.ktor.server.engine.*
        import io.ktor.server.netty.*
        import io.ktor.server.response.*
        import io.ktor.server.routing.*
        import kotlinx.coroutines.*
        import kotlin.time.Duration.Companion.seconds
        lateinit var client: Client
        lateinit var address: String
        fun planForever(leadership: Leadership) {}
        fun send(item: Bytes) {}
    """,
    "python": """
        # mypy: allow-untyped-defs, allow-untyped-calls, allow-untyped-decorators
        # mypy: disable-error-code="import-not-found, import-untyped"
        # pyright: reportMissingImports=false
        import threading
        from typing import Any, Callable
        import keystead
        client: keystead.Client
        export: Callable[[keystead.Guard, str], None]
        make_plan: Callable[[], str]
        send: Callable[[bytes], None]
        serve: Callable[[], None]
        worker: threading.Thread
        transaction: Any
        Booking: Any
    """,
}


def code_blocks(language: str, pages: str) -> list[str]:
    found = [textwrap.dedent(code) for code in re.findall(rf"```{language}\n(.*?) *```", pages, re.DOTALL)]
    assert found, f"the manual has no {language}"
    return found


def snippets(language: str) -> list[str]:
    pages = (REPOSITORY / "README.md").read_text() + (REPOSITORY / f"docs/{PAGES[language]}.md").read_text()
    found = [with_edits(language, code) for code in code_blocks(language, pages)]
    if header := os.environ.get("MISSING_HEADER"):
        found = [code for code in found if header not in code]
    if language in TABLE_LANGUAGES:
        calls = re.findall(r"^\| `.*? \| `(.*?)`", pages.partition("\n## Coming from ")[2], re.MULTILINE)
        assert len(calls) == 10, calls
        found.append("".join(f"{call};\n" for call in calls))
    return found


def promised_output(code: str) -> str:
    return "".join(re.findall(r"(?:#|//) prints (.*\n)", code))


def in_c(bodies: dict[str, str]) -> str:
    functions = [
        code.replace("int main(", f"int {name}(")
        if "int main(" in code
        else f"int {name}(void) {{\n{code}return error != NULL; }}\n"
        for name, code in bodies.items()
    ]
    clear = 'ks_free(ks_wait_delete(client, ks_prefix(ks_text("")), NULL, -1, &error));'
    calls = "".join(f"{clear} failed |= {name}();\n" for name in bodies)
    return f"""#include <stdlib.h>
        ks_client *client;
        ks_error *error;
        {"".join(functions)}
        int main(void) {{
            int failed = 0;
            client = ks_wait_connect({SHOWN_ENDPOINT}, NULL, -1, &error);
            {calls}
            if (error) fprintf(stderr, "%s\\n", error->message);
            return failed;
        }}"""


def in_cpp(bodies: dict[str, str]) -> str:
    # A snippet that waits for SIGTERM gets it.
    blocks = (
        code.replace("int main()", "").replace("sigwait(", "raise(SIGTERM); sigwait(") for code in bodies.values()
    )
    calls = "".join(f'client.remove(keystead::prefix("")); {{\n{block}}}\n' for block in blocks)
    return f"#include <cstdlib>\nint main() {{ const keystead::Client client({SHOWN_ENDPOINT});\n{calls}}}"


def in_kotlin(bodies: dict[str, str]) -> str:
    functions = [
        code.replace("fun main()", f"fun {name}()") if "fun main()" in code else f"suspend fun {name}() {{\n{code}}}\n"
        for name, code in bodies.items()
    ]
    calls = "".join(f"client.delete(Keys.all); {name}()\n" for name in bodies)
    return f"val client = Client({SHOWN_ENDPOINT})\n{''.join(functions)}suspend fun main() {{\n{calls}client.close() }}"


def in_java(bodies: dict[str, str]) -> str:
    calls = "".join(f'client.delete(Keys.prefix("")); {{\n{code}}}\n' for code in bodies.values())
    return f"""class Manual {{
        static final Client client = new Client({SHOWN_ENDPOINT});
        public static void main(String[] arguments) {{ {calls} client.close(); }}
    }}"""


def source(language: str) -> str:
    found = snippets(language)
    imports = "".join(dict.fromkeys(IMPORT.findall("".join(found))))
    bodies = {f"snippet{number}": IMPORT.sub("", code) for number, code in enumerate(found)}
    program = {"c": in_c, "cpp": in_cpp, "kotlin": in_kotlin, "java": in_java}[language](bodies)
    # The Kotlin examples, which are compiled with it, have names such as `Lease` in the default package.
    package = "package manual\n" if language == "kotlin" else ""
    getenv = "System.getenv" if language in ("kotlin", "java") else "getenv"
    return package + imports + program.replace(SHOWN_ENDPOINT, f'{getenv}("ETCDCTL_ENDPOINTS")')


def output(language: str) -> str:
    return promised_output("".join(snippets(language)))


def reference(language: str) -> str:
    pages = sorted(page for pattern in REFERENCE_PAGES[language] for page in REPOSITORY.glob(pattern))
    found = code_blocks(language, "".join(page.read_text() for page in pages))
    functions = (as_function(language, f"snippet{number}", code) for number, code in enumerate(found))
    return textwrap.dedent(PRELUDES[language]) + "".join(functions)


def guides(directory: str) -> str:
    references = {page for pattern in REFERENCE_PAGES["python"] for page in REPOSITORY.glob(pattern)}
    for page in {REPOSITORY / "README.md", *REPOSITORY.glob("docs/*.md")} - references:
        text = page.read_text()
        for number, code in enumerate(code_blocks("python", text) if "```python" in text else []):
            prelude = "" if "import keystead" in code else "import keystead\nclient = keystead.Client()\n"
            # A program that begins with its file name may be imported by another.
            named = re.match(r"# (\w+\.py)\n", code)
            with Path(directory, named[1] if named else f"{page.stem.replace('-', '_')}_{number}.py").open("x") as file:
                file.write(prelude + code)
    return ""


def as_function(language: str, name: str, code: str) -> str:
    if language == "python":
        parameters = "client: keystead.AsyncClient" if "await client" in code else ""
        return f"async def {name}({parameters}) -> None:\n{textwrap.indent(code, '    ')}"
    signature = f"suspend fun CoroutineScope.{name}()" if language == "kotlin" else f"void {name}(void)"
    return f"{signature} {{\n{code}}}\n"


if __name__ == "__main__":
    actions = {"source": source, "output": output, "reference": reference, "guides": guides}
    if len(sys.argv) != 3 or sys.argv[1] not in actions:
        sys.exit(__doc__)
    sys.stdout.write(actions[sys.argv[1]](sys.argv[2]))
