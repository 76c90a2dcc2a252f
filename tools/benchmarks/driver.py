"""
Call a function of a module in an interpreter of its own, and print its result as one line of JSON.

    python -m tools.benchmarks.driver MODULE ACTION [numbers]
"""

from __future__ import annotations

import contextlib
import importlib
import json
import sys


def main(name: str, action: str, *rest: str) -> None:
    module = importlib.import_module(name)
    if action == "work":
        module.work(*rest)
        return
    call = getattr(module, action)
    result = call(*(float(text) if "." in text else int(text) for text in rest))
    print(json.dumps(result), flush=True)


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        main(*sys.argv[1:])
