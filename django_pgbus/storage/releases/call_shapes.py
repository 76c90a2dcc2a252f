"""Tell whether another release's version of a task accepts a call, from the parameters that the release has stored."""

from __future__ import annotations

from collections.abc import Iterable
from inspect import Parameter, Signature
from typing import Final

from django_pgbus.storage.releases.kinds import Terms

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
    """
    Return a task's signature as a release stores it.

    For `def send(user, *, force=False)`, that is:

        {"parameters": [["user", 1, true], ["force", 3, false]], "context": false}

    Each parameter is [name, index in `_PARAMETER_KINDS`, whether it is required].
    """
    parameters = []
    for parameter in signature.parameters.values():
        kind_index = _PARAMETER_KINDS.index(parameter.kind)
        is_required = parameter.default is parameter.empty
        parameters.append([parameter.name, kind_index, is_required])
    return {"parameters": parameters, "context": takes_context}


def accepts(terms: Terms, shape: str) -> bool:
    """Return whether a task with this stored signature accepts a call of this shape."""
    positional_count, *keywords = shape.split(" ")
    signature = _signature_of(terms)

    # Only the number and the names of the arguments matter, so each value is None.
    args = [None] * int(positional_count)
    if terms["context"]:
        args.append(None)  # The worker passes the context as one more argument.
    kwargs = dict.fromkeys(keywords)
    try:
        signature.bind(*args, **kwargs)
    except TypeError:
        return False
    return True


def _signature_of(terms: Terms) -> Signature:
    parameters = []
    for name, kind_index, is_required in terms["parameters"]:
        default = Parameter.empty if is_required else None
        parameters.append(Parameter(name, _PARAMETER_KINDS[kind_index], default=default))
    return Signature(parameters)
