"""Find the transitions in the source of the package."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

PACKAGE = Path(__file__).parents[2] / "django_pgbus"
LOCKS = re.compile(r"Locks: ([^.]*)\.")
JOB_TABLES = re.compile(r"\b(messages|delayed|dead_letters|blocked_executions|batches|rate_limits)\b")


def find_transitions() -> Iterator[tuple[str, str, str]]:
    """
    Yield the module, name and docstring of each function that changes the state of a job, a batch or a queue.

    These are the public functions with a `Locks:` line in the modules that begin transactions, or call an operation that
    does. Outside `storage/jobs/`, they must lock one of JOB_TABLES. Sweeps have a test of their own.
    """
    for file in sorted(PACKAGE.rglob("*.py")):
        source = file.read_text(encoding="utf-8")
        begins = re.search(r"\b(retrying|atomically|all_or_each|transition_for|operations\.\w+)\(", source)
        commits = file == PACKAGE / "contrib" / "celery" / "committing.py"  # It begins and retries transactions itself.
        if file.name == "sweeps.py" or not (begins or commits):
            continue
        for node in ast.parse(source).body:
            if isinstance(node, ast.FunctionDef) and not node.name.startswith("_"):
                text = " ".join((ast.get_docstring(node) or "").split())
                locks = LOCKS.search(text)
                if locks and (file.parent == PACKAGE / "storage" / "jobs" or JOB_TABLES.search(locks[1])):
                    yield ".".join(file.relative_to(PACKAGE).with_suffix("").parts), node.name, text
