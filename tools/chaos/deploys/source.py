"""Write the code of one release, as a user would."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from tools.chaos.deploys.changes import RATE_PERIOD, TOPICS, Code, Subject

PROJECT: Final = Path(__file__).with_name("project")
HEADER: Final = """\
from django_pgbus import Stream, circuit_breaker, consume, current_job, current_slot, limits_concurrency, limits_rate
from django_pgbus import recurring, subscribe, task
from recording import run, share_of, wrapped
"""
BURST: Final = 4  # jobs that are sent together, which is more than any limit allows
VENDOR_BURST: Final = 10  # enough for a backlog


def write(folder: Path, release: str, subjects: Iterable[Subject]) -> None:
    """Create the project of a release, and `traffic.json`, which tells its web process what to send."""
    shutil.copytree(PROJECT, folder, ignore=shutil.ignore_patterns("__pycache__"))
    modules = {"tasks": HEADER, "handlers": HEADER, "streams": f'{HEADER}\nledger = Stream("ledger")\n'}
    traffic = []
    for subject in subjects:
        if code := subject.code(release):
            module, declare = DECLARATIONS.get(subject.kind, ("tasks", _task))
            function = subject.function(release)
            modules[module] += "\n\n" + declare(subject.name, function, code)
            if subject.kind == "vendor":
                modules[module] += "\n\n" + declare(subject.name, f"{function}_twin", code)
            modules[module] += f"\n\n{subject.name} = {function}\n" if code.alias else ""
        traffic += _traffic(subject, release)
    (folder / "shop").mkdir()
    for module, text in {"__init__": "", **modules}.items():
        (folder / "shop" / f"{module}.py").write_text(text)
    (folder / "traffic.json").write_text(json.dumps(traffic))


def _traffic(subject: Subject, release: str) -> list[dict[str, object]]:
    sent = {"subject": subject.name, "burst": 1, "topic": None}
    if subject.kind == "handler" and subject.old and subject.old.limit:
        return [sent | {"way": "publish", "topic": TOPICS[0], "repeats": False, "burst": BURST}]
    if subject.kind == "handler":
        repeats = all(code.idempotent for code in (subject.old, subject.new) if code)
        return [sent | {"way": "publish", "topic": topic, "repeats": repeats} for topic in TOPICS]
    if subject.kind == "group":
        return [sent | {"way": "append"}]
    if subject.kind == "vendor":
        return [sent | {"way": "alternate", "function": subject.function(release), "burst": VENDOR_BURST}]
    if subject.is_enqueued and subject.code(release):
        burst = BURST if subject.kind in {"limit", "ordered", "rate"} and not subject.paused else 1
        return [sent | {"way": "enqueue", "function": subject.function(release), "burst": burst}]
    return []


def _task(subject: str, function: str, code: Code) -> str:
    key = f", key=lambda number: {subject!r}" if code.keyed else ""
    kind = subject.partition("_")[0]
    # A job that no breaker covers must outlast the outage.
    retries = ", max_attempts=20, backoff=lambda error, context: 60" if kind == "breaker" else ""
    lines = []
    if code.limit:
        lines.append(
            f"@limits_concurrency(to={code.limit}, ordered={code.ordered}{key}{_shares(code, 'number', 'number')})"
        )
    if code.rate:
        lines.append(f"@limits_rate(to={code.rate}, per={RATE_PERIOD}{key})")
    if code.breaker:
        lines.append(f"@circuit_breaker(on=ConnectionError, after=1, at_most={code.breaker}{key})")
    lines += [
        f"@task(queue_name={code.queue!r}, transactional={code.transactional}{retries})",
        f"def {function}(number):",
        f"    run({subject!r}, number, current_job().attempt, {code.transactional}, kind={kind!r})\n",
    ]
    return "\n".join(lines)


def _shares(code: Code, parameter: str, number: str) -> str:
    return f", share_by=lambda {parameter}: share_of({number}), each={code.each}" if code.each else ""


def _handler(subject: str, function: str, code: Code) -> str:
    options = [repr(f"{subject}.{topic}") for topic in code.topics]
    options += [f"queue_name={code.queue!r}", f"idempotent={code.idempotent}", f"transactional={code.transactional}"]
    options += [f"name={subject!r}"] * code.named
    limit = f"@limits_concurrency(to={code.limit}{_shares(code, 'event', 'event.payload')})\n" if code.limit else ""
    kind = "limit" if code.limit else None
    return "@wrapped\n" * code.decorated + (
        f"{limit}@subscribe({', '.join(options)})\n"
        f"def {function}(event):\n"
        f"    run({subject!r}, event.payload, event.attempt, {code.transactional}, kind={kind!r})\n"
    )


def _group(subject: str, function: str, code: Code) -> str:
    is_own = f"entry.payload[0] == {subject!r}"
    options = [f"group={subject!r}", f"start={code.start!r}", f"transactional={code.transactional}"]
    options += ["key=lambda entry: entry.payload[0]"] * code.keyed + ["batch_size=10"] * code.batched
    options += [f"route_to=lambda entry: 'default' if {is_own} else None"] * code.routed
    return (
        f"@consume(ledger, {', '.join(options)})\n"
        f"def {function}(given):\n"
        f"    for entry in {'given' if code.batched else '[given]'}:\n"
        f"        if {is_own}:\n"
        f"            run({subject!r}, entry.payload[1], entry.attempt, {code.transactional})\n"
    )


def _schedule(subject: str, function: str, code: Code) -> str:
    return (
        f"@recurring(every={code.every}, name={subject!r}, args=[{code.argument!r}], missed='all', max_missed=300)\n"
        "@task\n"
        f"def {function}(argument):\n"
        f"    run({subject!r}, int(current_slot().timestamp()), current_job().attempt, False, argument=argument)\n"
    )


DECLARATIONS: Final = {
    "handler": ("handlers", _handler),
    "group": ("streams", _group),
    "schedule": ("tasks", _schedule),
}
