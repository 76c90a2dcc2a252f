"""The combinations of task options, the plan that each job carries, and the scenario's own tables."""

from __future__ import annotations

from itertools import product
from typing import Any, Final, NamedTuple, TypedDict

LIMIT: Final = 2
FAILING: Final = frozenset({"fail", "give_up"})  # behaviours that end in a dead letter, unless the job is redriven

CREATE: Final = """
    CREATE TABLE chaos_links (id bigint NOT NULL, previous bigint NOT NULL);
    CREATE TABLE chaos_actions (id bigint NOT NULL, action text NOT NULL);
    CREATE TABLE chaos_batches (id bigint NOT NULL);
    CREATE TABLE chaos_wrong_values (id bigint NOT NULL, detail text NOT NULL);
"""


class Variant(NamedTuple):
    """The options that one task declares. An empty string means that the option is not used."""

    mode: str
    unique: str  # "while_executing", or the `on_conflict` of an `until_executed` key
    limit: str  # the `on_conflict` of a concurrency limit
    extra: str

    @property
    def name(self) -> str:
        return "__".join(option or "none" for option in self)

    @property
    def may_refuse(self) -> bool:
        """Return whether an enqueue can be rejected, dropped or merged into another job."""
        return self.unique in {"reject", "discard"} or self.limit in {"raise", "discard"} or self.extra == "debounce"


def _all_variants() -> list[Variant]:
    combinations = product(
        ("sync", "async", "transactional"),
        ("", "while_executing", "reject", "discard"),
        ("", "block", "raise", "discard"),
        ("", "rate_even", "rate_burst", "debounce"),
    )
    # pgbus refuses a debounced task that has a second reason to refuse an enqueue.
    return [
        variant
        for variant in map(Variant._make, combinations)
        if variant.extra != "debounce" or not variant._replace(extra="").may_refuse
    ]


VARIANTS: Final = {variant.name: variant for variant in _all_variants()}


class Plan(TypedDict):
    """The argument that tells a job what to do."""

    variant: str
    token: str  # unique to one call, and the job's result
    key: str
    behaviour: str
    seconds: float
    using: dict[str, Any]
    previous: str | None  # the token of the link before this one
    children: list[Plan]  # if there are any, the job is a workflow that gathers them
