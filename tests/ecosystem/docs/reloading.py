"""Turns the configuration snippet of a language's page into a test. examples/rust/build.rs does the same for Rust.

The first line of configuration-edits.txt is stored before the snippet, and the others follow it. The snippet must
survive the invalid ones, and end with the last valid one, which has 8 workers.
"""

import json
from pathlib import Path

KEY = '"config/app.json"'
EDITS = Path(__file__).with_name("configuration-edits.txt").read_text().splitlines()
# examples/run limits the time of all but Python's.
CHECKS = {
    "python": """
import time
deadline = time.monotonic() + 60
while (workers := config.current.workers) != 8:
    assert workers == 4 and time.monotonic() < deadline
    time.sleep(0.01)
""",
    "kotlin": "while (config.current.workers == 4) delay(10)\ncheck(config.current.workers == 8)\nconfig.close()\n",
    "java": """
while (config.getCurrent().workers() == 4) Thread.yield();
if (config.getCurrent().workers() != 8) System.exit(1);
config.close();
""",
    "cpp": """
while (config.current()->workers == 4) std::this_thread::sleep_for(10ms);
if (config.current()->workers != 8) return 1;
""",
}


def with_edits(language: str, code: str) -> str:
    if KEY not in code:
        return code
    if language == "c":
        # It reads the value once.
        first = f"ks_free(ks_wait_put(client, ks_text({KEY}), ks_text({json.dumps(EDITS[0])}), NULL, -1, &error));\n"
        return f"{first}{code}if (workers != 4) return 1;\n"
    delete = "remove" if language == "cpp" else "delete"
    first, *later = (
        f"client.{delete}({KEY});\n" if edit == "delete" else f"client.put({KEY}, {json.dumps(edit)});\n"
        for edit in EDITS
    )
    return first + code + "".join(later) + CHECKS[language]
