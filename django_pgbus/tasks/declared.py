"""The type that `@task` returns, as type checkers see it. At run time, the object is a `PgbusTask`."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import TYPE_CHECKING, ParamSpec, Self, TypeVar

from django_pgbus.tasks.compat import Task

P = ParamSpec("P")
R = TypeVar("R")

if TYPE_CHECKING:  # Django's Task cannot be subscripted at run time.

    class DeclaredTask(Task[P, R]):
        """A task that keeps the signature of its function, and whose `using()` accepts the pgbus options."""

        def using(
            self,
            *,
            priority: int | None = None,
            queue_name: str | None = None,
            run_after: datetime | timedelta | None = None,
            backend: str | None = None,
            max_attempts: int | None = None,
            timeout: float | timedelta | None = None,
            expires: float | timedelta | None = None,
        ) -> Self:
            """See PgbusTask.using()."""
