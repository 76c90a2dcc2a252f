"""
Keep a system's driver running between short turns, so that no turn pays for starting Python or connecting.

The benchmark writes one JSON list `[function, *arguments]` per line and reads one JSON value back. Both sides import this
module, so it needs only the standard library.
"""

from __future__ import annotations

import contextlib
import json
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from typing import Any


def serve(*functions: Callable[..., Any]) -> None:
    """Call the functions that standard input names, until it is closed."""
    by_name = {function.__name__: function for function in functions}
    for line in sys.stdin:
        name, *arguments = json.loads(line)
        print(json.dumps(by_name[name](*arguments)), flush=True)


@contextlib.contextmanager
def served(python: str, module: str, environment: Mapping[str, str]) -> Iterator[Callable[..., Any]]:
    """Run the module's `serve()` in another interpreter, and yield a function that calls into it."""
    command = [python, "-m", "tools.benchmarks.driver", module, "serve"]
    with subprocess.Popen(
        command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:

        def call(name: str, *arguments: Any) -> Any:
            assert process.stdin is not None
            assert process.stdout is not None
            print(json.dumps([name, *arguments]), file=process.stdin, flush=True)
            if not (line := process.stdout.readline()):
                raise RuntimeError(f"{module} exited with status {process.wait()} during {name}().")
            return json.loads(line)

        try:
            yield call
        finally:
            process.kill()
