"""What a release declares about the parameters of its tasks, so that a call can wait for code that accepts it."""

from __future__ import annotations

import contextlib
import inspect
import sys
from collections.abc import Iterable
from inspect import Parameter
from typing import Final

from django_pgbus.releases.kinds import Declaration, Kind, Terms
from django_pgbus.tasks.lookup import import_task
from django_pgbus.tasks.task import task_modules

_PARAMETER_KINDS: Final = (
    Parameter.POSITIONAL_ONLY,
    Parameter.POSITIONAL_OR_KEYWORD,
    Parameter.VAR_POSITIONAL,
    Parameter.KEYWORD_ONLY,
    Parameter.VAR_KEYWORD,
)


def shape_of(positional: int, keywords: Iterable[str]) -> str:
    """Describe a call by its number of positional arguments and its keywords, as in "2 force user"."""
    return " ".join([str(positional), *sorted(keywords)])


def _declared() -> dict[str, Declaration]:
    found = {}
    for path, module in list(task_modules.items()):
        with contextlib.suppress(ImportError, TypeError, ValueError):  # A worker could not check this task's calls.
            if module in sys.modules:  # Do not repeat an import that has failed.
                task = import_task(path)
                parameters = inspect.signature(task.func, follow_wrapped=False).parameters.values()
                listed = [[one.name, _PARAMETER_KINDS.index(one.kind), one.default is one.empty] for one in parameters]
                found[path] = Declaration(module, {"parameters": listed, "context": bool(task.takes_context)})
    return found


def _accepts(terms: Terms, shape: str) -> bool:
    positional, *keywords = shape.split(" ")
    signature = inspect.Signature(
        [
            Parameter(name, _PARAMETER_KINDS[kind], default=Parameter.empty if is_required else None)
            for name, kind, is_required in terms["parameters"]
        ]
    )
    try:
        signature.bind(*[None] * (int(positional) + terms["context"]), **dict.fromkeys(keywords))
    except TypeError:
        return False
    return True


SIGNATURES: Final = Kind(name="signature", declared=_declared, handles=_accepts)
