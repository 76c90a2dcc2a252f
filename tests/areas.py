"""
The expensive tests that CI runs only when a change touches their folders. `--all` always runs them.

    python -m tests.areas     prints the touched areas, as pytest's `--areas` option takes them

The change is everything that differs from a base commit, including uncommitted and untracked files. The base is the first
of these that exists:

1. the merge base with the commit in PGBUS_CI_BASE;
2. the merge base with the upstream branch or with origin/HEAD, unless that is HEAD itself;
3. the newest commit that is at least RECENT_HOURS older than HEAD.

Without a base, as in a shallow clone, every area counts as touched.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).parents[1]
RECENT_HOURS = 4  # A clone of a branch that is already pushed does not show where the change began.
ALWAYS = frozenset({"mutation", "races"})


@dataclass(frozen=True)
class Area:
    tests: tuple[str, ...]  # prefixes of test ids; a change to the files of these tests touches the area too
    folders: tuple[str, ...]  # prefixes of paths
    marker: str | None = None  # If set, the tests without this marker always run.

    def is_touched_by(self, path: str) -> bool:
        return path.startswith((*self.folders, *(test.partition("::")[0] for test in self.tests)))

    def contains(self, test_id: str, markers: Collection[str]) -> bool:
        return test_id.startswith(self.tests) and ALWAYS.isdisjoint(markers) and self.marker in {None, *markers}


AREAS = {
    "admin": Area(
        ("tests/admin/",),
        ("django_pgbus/admin/", "django_pgbus/actions/", "django_pgbus/templates/", "django_pgbus/templatetags/"),
        marker="extended",
    ),
    "doctor": Area(("tests/doctor/",), ("django_pgbus/doctor/",), marker="extended"),
    "example": Area(("tests/example/",), ("example_project/",), marker="extended"),
    "observability": Area(("tests/observability/",), ("django_pgbus/observability/",), marker="extended"),
    "streams": Area(("tests/streams/test_consuming.py",), ("django_pgbus/streams/consuming/",), marker="extended"),
    "benchmarks": Area(("tests/tools/test_dev.py::test_bench",), ("tools/benchmarks/",)),
    "browser": Area(("tests/browser/",), ("django_pgbus/static/", "django_pgbus/templates/")),
    "chaos": Area(("tests/tools/test_dev.py::test_chaos",), ("tools/chaos/",)),
    "cleanup": Area(("tests/processes/test_connection_cleanup.py",), ("django_pgbus/isolation/",)),
    "consuming": Area(("tests/processes/test_streams.py",), ("django_pgbus/streams/consuming/",)),
    "demo": Area(("tests/processes/test_demo.py",), ("example_project/",)),
    "live": Area(("tests/live/test_servers.py", "tests/live/test_restarts.py"), ("django_pgbus/live/",)),
    "moving": Area(
        ("tests/compatibility/test_moving.py",),
        ("django_pgbus/streams/layout.py", "django_pgbus/streams/logs.py", "django_pgbus/streams/resuming.py"),
    ),
    "nats": Area(("tests/brokers/test_current_nats.py",), ("django_pgbus/brokers/transports/", "tools/brokers/")),
    "outages": Area(("tests/processes/test_broker_outages.py",), ("django_pgbus/brokers/",)),
    "pooler": Area(("tests/pooler/test_pooler.py",), ("django_pgbus/postgres/", "tools/pooler/")),
    "reloading": Area(("tests/developing/test_loop.py",), ("django_pgbus/worker/reloading.py",), marker="processes"),
    "routing": Area(
        ("tests/site/test_routing.py",),
        (
            "django_pgbus/routers.py",
            "django_pgbus/contrib/tenants.py",
            "django_pgbus/postgres/tenants.py",
            "tests/site/routing/",
        ),
    ),
}


def git(root: Path, *arguments: str) -> str | None:
    """Return the output of a Git command, or None if it fails."""
    try:
        done = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True)
    except FileNotFoundError:
        return None
    return None if done.returncode else done.stdout.strip()


def find_base(root: Path) -> str | None:
    if named := os.environ.get("PGBUS_CI_BASE"):
        if base := git(root, "merge-base", "HEAD", named):
            return base
        sys.exit(
            f"PGBUS_CI_BASE must name a commit that shares history with HEAD, got {named!r}. Fetch it or unset it."
        )
    if not (head := git(root, "rev-parse", "HEAD")):
        return None
    for branch in ("@{upstream}", "origin/HEAD"):
        if (base := git(root, "merge-base", "HEAD", branch)) and base != head:
            return base
    before = int(git(root, "log", "-1", "--format=%ct")) - RECENT_HOURS * 3600
    return git(root, "rev-list", "-1", "--first-parent", f"--min-age={before}", "HEAD") or None


def touched_areas(root: Path, base: str | None) -> list[str]:
    changed = git(root, "diff", "--name-only", "--no-renames", "-z", base, "--") if base else None
    untracked = git(root, "ls-files", "--others", "--exclude-standard", "-z")
    if changed is None or untracked is None:
        return list(AREAS)
    paths = [*changed.split("\0"), *untracked.split("\0")]
    return [name for name, area in AREAS.items() if any(map(area.is_touched_by, paths))]


if __name__ == "__main__":
    base = find_base(ROOT)
    print(f"The change begins after {base}." if base else "No base commit was found.", file=sys.stderr)
    print(",".join(touched_areas(ROOT, base)))
