"""
Charge the CPU time of this process and of its PostgreSQL sessions to the shop, the package or session start-up.

A thread works for the shop from a call of the shop's code until that code returns or calls the package. A session's
CPU time goes to whoever sent its latest statement. Unlike pg_stat_statements, the server's CPU clock includes parsing and
commits, and excludes waiting. This needs Linux, Python 3.12 and a server on the same machine.
"""

from __future__ import annotations

import contextlib
import inspect
import json
import os
import socket
import sys
import threading
import time
from collections import Counter
from functools import wraps
from pathlib import Path
from types import CodeType
from typing import Any, Final

import psycopg

# The functions of the package that the shop's jobs call.
ENTRY_POINTS: Final = frozenset(
    {"enqueue", "publish", "append", "send", "receive", "step", "sleep", "gather"}
    | {"on_cancel", "withdraw_on_cancel", "idempotency_key"}
)
PLUMBING: Final = ("postgres/", "isolation/")  # A statement is named after the first caller outside these folders.

_owners: dict[int, str] = {}  # by the id of a code object
_sessions: dict[int, tuple[str, float]] = {}  # by backend pid: the latest statement, and the CPU clock before it
_accounts: list[Counter[str]] = []


class _Thread(threading.local):
    def __init__(self) -> None:
        self.owners, self.since = ["package"], 0.0
        self.account: Counter[str] = Counter()
        _accounts.append(self.account)

    def enter(self, owner: str) -> None:
        self._charge()
        self.owners.append(owner)

    def leave(self) -> None:
        self._charge()
        self.owners.pop()

    def _charge(self) -> None:
        now = time.thread_time()
        self.account[f"worker|{self.owners[-1]}"] += now - self.since
        self.since = now


_thread: Final = _Thread()


def install(shop: Path, home: Path) -> None:
    """Start accounting, and serve the totals on a socket in `home`."""
    _watch_calls(f"{shop}/")
    for name in ("commit", "rollback", "close"):
        _watch_statements(psycopg.Connection, name)
    _watch_statements(psycopg.Cursor, "execute")
    server = socket.create_server(str(home / f"{os.getpid()}.sock"), family=socket.AF_UNIX)
    threading.Thread(target=_serve, args=(server,), daemon=True).start()


def _watch_calls(shop: str) -> None:
    monitoring = sys.monitoring

    def owner_of(code: CodeType) -> str | None:
        if code.co_flags & (inspect.CO_GENERATOR | inspect.CO_COROUTINE) or not code.co_flags & inspect.CO_OPTIMIZED:
            return None
        if code.co_filename.startswith(shop):
            return "shop"
        if code.co_qualname == "BaseDatabaseWrapper.connect":
            return "sessions"
        return "package" if code.co_name in ENTRY_POINTS and "/django_pgbus/" in code.co_filename else None

    def started(code: CodeType, offset: int) -> Any:
        if (owner := owner_of(code)) is None:
            return monitoring.DISABLE
        _owners[id(code)] = owner
        return _thread.enter(owner)

    def returned(code: CodeType, *args: Any) -> Any:
        return _thread.leave() if id(code) in _owners else monitoring.DISABLE

    def raised(code: CodeType, *args: Any) -> None:
        returned(code)  # This event cannot be disabled.

    events, tool = monitoring.events, monitoring.PROFILER_ID
    callbacks = {events.PY_START: started, events.PY_RETURN: returned, events.PY_UNWIND: raised}
    monitoring.use_tool_id(tool, "shop benchmark")
    for event, callback in callbacks.items():
        monitoring.register_callback(tool, event, callback)
    monitoring.set_events(tool, sum(callbacks))


def _watch_statements(kind: type, name: str) -> None:
    original = getattr(kind, name)

    @wraps(original)
    def watched(self: Any, *args: Any, **kwargs: Any) -> Any:
        if not self.connection.closed:
            owner = _thread.owners[-1]
            _thread.enter("accounting")
            statement = f"{owner}|{_caller() if owner == 'package' else ''} {name}"
            _thread.account[f"calls|{statement}"] += 1
            _charge_session(self.connection.pgconn.backend_pid, statement)
            _thread.leave()
        return original(self, *args, **kwargs)

    setattr(kind, name, watched)


def _caller() -> str:
    frame = inspect.currentframe()
    while frame is not None:
        module = frame.f_code.co_filename.partition("/django_pgbus/")[2]
        if module and not module.startswith(PLUMBING):
            return f"{module}:{frame.f_lineno} {frame.f_code.co_name}"
        frame = frame.f_back
    return ""


def _charge_session(pid: int, next_statement: str) -> None:
    with contextlib.suppress(OSError):  # The session has ended.
        now = time.clock_gettime(~pid << 3 | 2)  # the clock of clock_getcpuclockid(3)
        _thread.account["connects"] += pid not in _sessions
        statement, since = _sessions.get(pid, ("sessions|", 0.0))
        _thread.account[f"server|{statement}"] += now - since
        _sessions[pid] = next_statement, now


def _serve(server: socket.socket) -> None:
    while True:
        with server.accept()[0] as client:
            for pid, (statement, _) in _sessions.copy().items():
                _charge_session(pid, statement)
            totals: Counter[str] = Counter()
            for account in _accounts:
                totals.update(dict(account))
            # The package also gets the time of threads that never run the shop's code.
            others = sum(totals[f"worker|{owner}"] for owner in ("shop", "sessions", "accounting"))
            client.sendall(json.dumps({**totals, "worker|package": time.process_time() - others}).encode())
