"""The installations of `overhead`, which see their jobs in other ways than by their rows."""

from __future__ import annotations

from typing import Final

from tools.benchmarks.everyday.installation import Installation, Turn

MOST_JOBS: Final = 5_000_000
SPAN: Final = '"kind": "SpanKind.CONSUMER"'
LOG_LINE: Final = "INFO:django"


class Empty(Installation):
    """Jobs that leave no row. They note their start in shared memory instead."""

    def prepare(self) -> None:
        self.counters.clear(numbered=MOST_JOBS)
        super().prepare()

    def take_turn(self) -> Turn:
        jobs = self._sent - self._rows()
        began = self._resume()
        self._wait(lambda: self._rows() >= self._sent)
        return Turn(jobs=jobs, seconds=self.counters.starts().last - began)

    def faults(self) -> dict[str, int]:
        unmarked, doubled = self.counters.marks()
        return {"lost": unmarked - (MOST_JOBS - self._sent), "doubled": doubled}

    def _rows(self) -> int:
        return self.counters.starts().count


class Receiving(Installation):
    """A worker whose `task_finished` receiver counts its calls."""

    def faults(self) -> dict[str, int]:
        self._wait(lambda: self.counters.starts().count >= self._sent)
        return super().faults() | {"extra_receiver_calls": self.counters.starts().count - self._sent}


class Monitored(Installation):
    """A worker that writes spans and log lines."""

    def faults(self) -> dict[str, int]:
        """Raise unless the worker has written both, because it would then have been measured without them."""
        self._wait(lambda: all(text in self._log.read_text(errors="replace") for text in (SPAN, LOG_LINE)), pause=0.5)
        return super().faults()
