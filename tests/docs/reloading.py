"""Turns the configuration snippet of a language's page into a test. examples/rust/build.rs does the same for Rust.

The first line of configuration-edits.txt is stored before the snippet, and the others follow it. The snippet must
survive the invalid ones, and end with the last valid one, which has 8 workers.
"""

import json
from pathlib import Path

KEY = '"config/app.json"'
EDITS = Path(__file__).with_name("configuration-edits.txt").read_text().splitlines()
CHECKS = {
    "python": """
import time
deadline = time.monotonic() + 60
while config.workers != 8:
    assert config.workers == 4 and time.monotonic() < deadline
    time.sleep(0.01)
changes.cancel()
""",
    # examples/run limits the time of these two.
    "kotlin": "check(config.first { it.workers != 4 }.workers == 8)\nscope.coroutineContext.job.cancelAndJoin()\n",
    "cpp": """
while (config.load()->workers == 4) std::this_thread::sleep_for(10ms);
if (config.load()->workers != 8) return 1;
""",
}


def with_edits(language: str, code: str) -> str:
    if KEY not in code:
        return code
    delete = "remove" if language == "cpp" else "delete"
    first, *later = (
        f"client.{delete}({KEY});\n" if edit == "delete" else f"client.put({KEY}, {json.dumps(edit)});\n"
        for edit in EDITS
    )
    return first + code + "".join(later) + CHECKS[language]
