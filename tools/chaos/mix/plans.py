"""The combinations of task options, the plan that each job carries, and the scenario's own tables."""

from __future__ import annotations

from itertools import product
from typing import Any, Final, NamedTuple, NotRequired, TypedDict

LIMIT: Final = 2
HIGHEST_OVERRIDE: Final = 3
ORDERED: Final = frozenset({"continue", "halt"})  # the values of `Variant.limit` that keep the order
SERVICES: Final = 2  # each has a circuit breaker
LONGEST_WAIT: Final = 1.0  # the `at_most` of the breakers
# The behaviours that end in a dead letter, unless the job is redriven. A "rejected" job fails as if its service were down.
FAILING: Final = frozenset({"fail", "give_up", "rejected"})

CREATE: Final = """
    CREATE TABLE chaos_links (id bigint NOT NULL, previous bigint NOT NULL);
    CREATE TABLE chaos_actions (id bigint NOT NULL, action text NOT NULL);
    CREATE TABLE chaos_batches (id bigint NOT NULL);
    CREATE TABLE chaos_wrong_values (id bigint NOT NULL, detail text NOT NULL);
    CREATE TABLE chaos_outages (service text PRIMARY KEY);
    CREATE TABLE chaos_services (service text NOT NULL, down boolean NOT NULL, at timestamptz DEFAULT clock_timestamp());
    CREATE FUNCTION chaos_note_outage() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO chaos_services (service, down) VALUES (coalesce(NEW.service, OLD.service), TG_OP = 'INSERT');
        RETURN NULL;
    END $$;
    CREATE TRIGGER chaos_outage AFTER INSERT OR DELETE ON chaos_outages FOR EACH ROW EXECUTE FUNCTION chaos_note_outage();
    -- An override takes effect at some time between `at` and `committed`.
    CREATE TABLE chaos_overrides (
        key text NOT NULL,
        value int,
        at timestamptz NOT NULL DEFAULT clock_timestamp(),
        committed timestamptz
    );
    -- A job was given a slot, by a transaction that began at `since`. `held` includes that slot.
    CREATE TABLE chaos_grants (
        id bigint NOT NULL,
        key text NOT NULL,
        held int NOT NULL,
        since timestamptz NOT NULL DEFAULT now(),
        at timestamptz NOT NULL DEFAULT clock_timestamp()
    );
    CREATE FUNCTION chaos_note_grant() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO chaos_grants (id, key, held)
        SELECT NEW.message_id, NEW.key, count(*) FROM pgbus_semaphore_slots WHERE key = NEW.key;
        RETURN NULL;
    END $$;
    CREATE TRIGGER chaos_granted AFTER INSERT ON pgbus_semaphore_slots
        FOR EACH ROW EXECUTE FUNCTION chaos_note_grant();
    CREATE TRIGGER chaos_passed_on AFTER UPDATE ON pgbus_semaphore_slots
        FOR EACH ROW WHEN (NEW.message_id <> OLD.message_id) EXECUTE FUNCTION chaos_note_grant();
    CREATE TABLE chaos_breakers (key text NOT NULL, open boolean NOT NULL, at timestamptz DEFAULT clock_timestamp());
    CREATE FUNCTION chaos_note_breaker() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO chaos_breakers (key, open) VALUES (coalesce(NEW.key, OLD.key), NEW.opened_at IS NOT NULL);
        RETURN NULL;
    END $$;
    CREATE TRIGGER chaos_breaker AFTER INSERT OR UPDATE OR DELETE ON pgbus_breakers
        FOR EACH ROW EXECUTE FUNCTION chaos_note_breaker();
"""


class Variant(NamedTuple):
    """The options that one task declares. An empty string means that the option is not used."""

    mode: str
    unique: str  # "while_executing", or the `on_conflict` of an `until_executed` key
    limit: str  # the `on_conflict` of a concurrency limit, the `on_dead_letter` of an ordered one, or "overridden"
    extra: str
    breaker: str = ""

    @property
    def name(self) -> str:
        return "__".join(option or "none" for option in self)

    @property
    def may_refuse(self) -> bool:
        """Return whether an enqueue can be rejected, dropped or merged into another job."""
        return self.unique in {"reject", "discard"} or self.limit in {"raise", "discard"} or self.extra == "debounce"

    @property
    def ordered(self) -> bool:
        return self.limit in ORDERED


def _all_variants() -> list[Variant]:
    combinations = product(
        ("sync", "async", "transactional"),
        ("", "while_executing", "reject", "discard"),
        ("", "block", "raise", "discard", "continue", "halt", "overridden"),
        ("", "rate_even", "rate_burst", "debounce"),
        ("", "breaker"),
    )
    # pgbus refuses a debounced task that has a second reason to refuse an enqueue, and options that would break an order.
    return [
        variant
        for variant in map(Variant._make, combinations)
        if variant.extra != "debounce" or not variant._replace(extra="").may_refuse
        if not (variant.ordered and (variant.extra == "debounce" or variant.unique == "while_executing"))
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
    turn: NotRequired[tuple[str, int]]  # the producer that enqueued the job, and the job's number among its jobs
    previous: str | None  # the token of the link before this one
    children: list[Plan]  # if there are any, the job is a workflow that gathers them


def limit_key(plan: Plan) -> str:
    return f"limit-{VARIANTS[plan['variant']].limit}-{plan['key']}"


def service(plan: Plan) -> str:
    """Return the service that a job with a circuit breaker calls, which is also the breaker's key."""
    return f"service-{int(plan['key'][-1]) % SERVICES}"


def declared_limit(kind: str) -> int:
    return 1 if kind in ORDERED else LIMIT
