"""Tell whether another release's version of a task accepts a call, from the parameters that the release has stored."""

from __future__ import annotations

from collections.abc import Iterable
from inspect import Parameter, Signature
from typing import Final

from django_pgbus.releases.kinds import Terms

KIND: Final = "signature"

# A release stores the index of each parameter's kind.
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


def terms_of(signature: Signature, *, takes_context: bool) -> Terms:
    """Return a task's signature as a release stores it."""
    parameters = [
        [parameter.name, _PARAMETER_KINDS.index(parameter.kind), parameter.default is parameter.empty]
        for parameter in signature.parameters.values()
    ]
    return {"parameters": parameters, "context": takes_context}


def accepts(terms: Terms, shape: str) -> bool:
    """Return whether a task with this stored signature accepts a call of this shape."""
    positional, *keywords = shape.split(" ")
    signature = Signature(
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
