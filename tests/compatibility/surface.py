"""
Read, compare and write the snapshots of the public surface and of the names in stored data. Write them again with:

    python3 dev.py run -m tests.compatibility.surface

The command prints each break that it records. Give that its upgrade step in the changelog.
"""

import os
import re
import sys

from tests.compatibility.database import HERE, LATEST, ROOT, configured_server, released_database, run_program
from tests.compatibility.manual import is_documented, read_manual

RELEASED = HERE / "released_surface.txt"
STORED = HERE / "stored_names.txt"
FORMAT = """\
# Written by: python3 dev.py run -m tests.compatibility.surface
# Each line is "kind name: facts". f(x) is the parameter x of f, and f().result is what f returns.
"""
RELEASED_HEADER = "# What the user docs show. Losing a name or a fact needs an upgrade step in the changelog.\n"
STORED_HEADER = "# The names that stored data refers to. Each name and each of its facts must stay.\n"


def current_surface():
    with released_database(configured_server(), LATEST) as database:
        return {name: set(facts) for name, facts in run_program("describe", database, LATEST).items()}


def read(file):
    lines = (line.partition(": ") for line in file.read_text("utf-8").splitlines() if not line.startswith("#"))
    return {name: set(facts.split()) for name, _, facts in lines}


def write(file, header, surface):
    lines = [f"{name}: {' '.join(sorted(facts))}" if facts else name for name, facts in sorted(surface.items())]
    file.write_text(header + FORMAT + "\n".join(lines) + "\n", encoding="utf-8")


def required_by(name, facts):
    """Return the name of the function if `name` is one of its required parameters, otherwise None."""
    parameter = re.fullmatch(r"(.+)\([^()]+\)", name)
    return parameter[1] if parameter and "optional" not in facts else None


def stored(surface):
    return {name: facts for name, facts in surface.items() if name.startswith("stored-")}


def documented(surface, manual):
    """Return the part of `surface` that the manual shows."""
    # Every caller passes the required parameters, even if the manual shows them only by position.
    shown = {name for name, facts in surface.items() if required_by(name, facts) or is_documented(name, manual)}
    hidden = (surface.keys() - shown) | stored(surface).keys()

    def is_hidden(name):
        """The members, parameters and results of a hidden name are hidden too."""
        return any(name[: end.start()] in hidden for end in re.finditer(r"[.(]|$", name))

    return {name: facts for name, facts in surface.items() if not is_hidden(name)}


def breaking_changes(released, current):
    changes = []
    for name, facts in released.items():
        if name not in current:
            changes.append(f"{name} was removed")
        elif lost := facts - current[name]:
            changes.append(f"{name} lost {sorted(lost)}, and now has {sorted(current[name])}")
    for name in current.keys() - released.keys():
        if required_by(name, current[name]) in released:
            changes.append(f"{name} is a new required parameter")
    return sorted(changes)


def main():
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "tests.settings")
    current = current_surface()
    if changes := breaking_changes(read(STORED), current):
        sys.exit("\n".join(["Nothing was written, because these changes break stored data:", *changes]))
    public = documented(current, read_manual(ROOT))
    for change in breaking_changes(read(RELEASED), public):
        print(f"Needs an upgrade step in CHANGELOG.md: {change}")
    write(RELEASED, RELEASED_HEADER, public)
    write(STORED, STORED_HEADER, stored(current))


if __name__ == "__main__":
    main()
