"""
Every transaction that a worker can begin has `idle_timeout()`, so that the server ends it if the process freezes.

The only accepted form is `with transaction.atomic(using=alias), idle_timeout(alias):`. The check does not ask on which
connection a block runs, because `idle_timeout()` does nothing where it is not needed.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

PACKAGE = Path(__file__).parents[2] / "django_pgbus"
# Names are compared by what they were imported from.
BOUNDED = "django_pgbus.storage.postgres.idle_transactions.idle_timeout"
ATOMIC = {"django.db.transaction.atomic", "django.db.transaction.Atomic"}

# This code serves requests, commands and tests. docs/guarantees.md promises no bound for those.
OUTSIDE_WORKERS = (
    *(
        "operations/actions/",
        "admin/",
        "operations/reporting/",
        "observability/mcp/",
        "observability/readiness.py",
        "contrib/celery/display.py",
    ),
    *("migrations/", "storage/postgres/schema_changes.py", "contrib/celery/data_migrations.py"),
    "testing/",
)

# Each entry excuses one transaction.
UNBOUNDED = [
    # The project's code runs inside, and may hold the GIL for longer than a lease. The first three set the timeout once
    # that code has returned.
    "runtime/execution/executor.py: Executor._run_transactional",
    "streams/consuming/executing.py: _call_in_transaction",
    "workflows/steps.py: _run_atomic",
    "batches/batch.py: Batch.__enter__",
    "contrib/celery/receiving.py: Channel._offer",
    # These are savepoints in the caller's transaction.
    "batches/finish.py: open_batch",
    "storage/postgres/cleanup.py: savepoint_per_query.in_savepoint",
    "storage/releases/first_names.py: load",
    "streams/appending.py: _insert_with_retries",
    "observability/snapshot.py: ScrapeSnapshot.section",
    "worker/stats.py: _without_work",
    # Only a request to the admin calls this.
    "tasks/reruns.py: one_request_at_a_time",
    # This rolls back the blocks that a job has left open, and begins none.
    "storage/postgres/cleanup.py: _restore",
    # This applies `atomic()` and `idle_timeout()` as decorators.
    "storage/postgres/idle_transactions.py: atomically",
]


class Module:
    """The syntax tree of a module, and the names that it imports."""

    def __init__(self, source: str) -> None:
        self.tree = ast.parse(source)
        self.imports: dict[str, str] = {}
        for node in ast.walk(self.tree):
            if isinstance(node, ast.ImportFrom):
                self.imports |= {name.asname or name.name: f"{node.module}.{name.name}" for name in node.names}
            elif isinstance(node, ast.Import):
                self.imports |= {name.asname: name.name for name in node.names if name.asname}

    def path_of(self, node: ast.AST) -> str:
        """Return the dotted path of a name or an attribute, or "" for any other node."""
        if isinstance(node, ast.Attribute):
            return f"{self.path_of(node.value)}.{node.attr}"
        return self.imports.get(node.id, node.id) if isinstance(node, ast.Name) else ""

    def unbounded(self, parent: ast.AST, scope: tuple[str, ...] = ()) -> Iterator[str]:
        """Yield the name of the enclosing function for each way to begin a transaction, other than the accepted form."""
        for node in ast.iter_child_nodes(parent):
            if isinstance(parent, ast.With) and self._is_bounded(parent) and node is parent.items[-2]:
                continue
            path = self.path_of(node)
            if path in ATOMIC or path.endswith(".set_autocommit"):
                yield ".".join(scope)
            is_definition = isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef)
            yield from self.unbounded(node, (*scope, node.name) if is_definition else scope)

    def _is_bounded(self, block: ast.With) -> bool:
        """Return whether a `with` statement ends in `atomic()` and `idle_timeout()`, both for the same database."""
        match [item.context_expr for item in block.items]:
            case [*_, ast.Call() as atomic, ast.Call() as bounded]:
                has_both = self.path_of(atomic.func) in ATOMIC and self.path_of(bounded.func) == BOUNDED
                return has_both and alias_of(atomic, "using", "'default'") == alias_of(bounded, "alias", "database()")
        return False


def alias_of(call: ast.Call, parameter: str, default: str) -> str:
    """Return the source of a call's first argument, which names a database."""
    given = [*call.args, *(keyword.value for keyword in call.keywords if keyword.arg == parameter)]
    return ast.unparse(given[0]) if given else default


def unbounded_in(source: str) -> list[str]:
    module = Module(source)
    return list(module.unbounded(module.tree))


def worker_sources() -> dict[str, str]:
    paths = {path.relative_to(PACKAGE).as_posix(): path for path in PACKAGE.rglob("*.py")}
    sources = {name: path.read_text(encoding="utf-8") for name, path in paths.items()}
    return {name: source for name, source in sources.items() if not name.startswith(OUTSIDE_WORKERS)}


def test_only_the_listed_transactions_of_a_worker_are_unbounded() -> None:
    unbounded = [
        f"{name}: {function}" for name, source in worker_sources().items() for function in unbounded_in(source)
    ]
    assert sorted(unbounded) == sorted(UNBOUNDED), (
        "Write `with transaction.atomic(using=database()), idle_timeout():` or use `atomically()`. "
        "If the transaction must have no bound, list it in UNBOUNDED with the reason."
    )


def test_the_removal_of_any_bound_is_noticed() -> None:
    bound = ", idle_timeout():"
    sources = {name: source for name, source in worker_sources().items() if bound in source}
    assert sources
    for name, source in sources.items():
        assert len(unbounded_in(source.replace(bound, ":"))) == len(unbounded_in(source)) + source.count(bound), name


@pytest.mark.parametrize(
    ("code", "is_accepted"),
    [
        ("with transaction.atomic(using=database()), idle_timeout(): pass", True),
        ("with span(), transaction.atomic(using=alias), idle_timeout(alias): pass", True),
        ("with transaction.atomic(using=database()): pass  # idle_timeout()", False),
        ("with idle_timeout(), transaction.atomic(using=database()): pass", False),
        ("with transaction.atomic(using=alias), idle_timeout(): pass", False),
        ("with transaction.atomic(), idle_timeout(): pass", False),
        ("with transaction.atomic(using=database()), idle_timeout(), transaction.atomic(using=alias): pass", False),
        (
            "from elsewhere import idle_timeout\nwith transaction.atomic(database()), idle_timeout(): pass",
            False,
        ),
        ("@transaction.atomic\ndef write(): pass", False),
        ("stack.enter_context(transaction.atomic(using=database()))", False),
        ("from django.db.transaction import atomic as begin\nwith begin(): pass", False),
        ("import django.db.transaction\nwith django.db.transaction.atomic(): pass", False),
        ("connections[alias].set_autocommit(False)", False),
    ],
)
def test_only_one_form_is_accepted(code: str, *, is_accepted: bool) -> None:
    imports = (
        "from django.db import transaction\nfrom django_pgbus.storage.postgres.idle_transactions import idle_timeout\n"
    )
    assert (not unbounded_in(imports + code)) is is_accepted
