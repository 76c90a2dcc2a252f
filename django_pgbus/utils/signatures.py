"""Read the signatures of users' functions. The linter forbids `inspect.signature()` in the rest of the package."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from typing import Any, Final

_OPTIONS: Final[dict[str, Any]] = {}
if sys.version_info >= (3, 14):
    from annotationlib import Format

    # In every format, Python tries the annotations once. This one ignores their errors and, unlike STRING, uses the
    # function's cached annotations, which matters on every enqueue.
    _OPTIONS["annotation_format"] = Format.FORWARDREF


def read_signature(function: Callable[..., Any], *, follow_wrapped: bool = True) -> inspect.Signature:
    """
    Return a function's signature, whether or not its annotations can be resolved. Do not use those annotations.

    From Python 3.14, `inspect.signature()` raises NameError for a name that is imported only under TYPE_CHECKING.
    """
    return inspect.signature(function, follow_wrapped=follow_wrapped, **_OPTIONS)  # noqa: TID251
