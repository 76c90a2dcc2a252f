"""
The points at which the job core calls the features.

To take part, a feature defines a function with the hook's name and signature in its own `hooks` module. The functions run
in the order of `features.FEATURES`, which is the order in which they lock their tables.

The core calls a hook only for jobs that use some feature, so plain jobs cost nothing. Each function picks the jobs that
concern its feature, and runs no statement if there are none.
"""
# mypy: disable-error-code="empty-body"

from __future__ import annotations

from collections.abc import Callable
from typing import Generic, ParamSpec, TypeVar

from django_pgbus import features

P = ParamSpec("P")
R = TypeVar("R")


class Hook(Generic[P, R]):
    """A decorator that declares a hook. The decorated function has no body: it gives the name, signature and contract."""

    def __init__(self, declaration: Callable[P, R]) -> None:
        self.name = declaration.__name__
        self.__doc__ = declaration.__doc__

    def functions(self) -> list[Callable[P, R]]:
        """Return the features' functions for this hook, in lock order."""
        return [getattr(module, self.name) for module in features.modules("hooks") if hasattr(module, self.name)]

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> list[R]:
        """Call each feature's function, and return the results."""
        return [function(*args, **kwargs) for function in self.functions()]
