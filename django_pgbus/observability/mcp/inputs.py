"""Argument types shared by the MCP tools. Each has limits and a description, and is validated before any query."""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated, Any, Final, TypeVar

from pydantic import AfterValidator, Field

from django_pgbus.observability.mcp.output import Refused
from django_pgbus.storage.postgres.keys import key_problem
from django_pgbus.tasks.results import parsed_id

T = TypeVar("T")

MAX_ROWS: Final = 100
MAX_ID: Final = 2**63 - 1  # PostgreSQL's largest bigint
MAX_INPUT_CHARACTERS: Final = 1_000


def _storable(text: str) -> str:
    """Reject a string that PostgreSQL cannot store. It could match nothing, and querying for it would raise an error."""
    if text and (problem := key_problem(text)):
        raise ValueError(f"the string {problem}")
    return text


Text = Annotated[str, AfterValidator(_storable), Field(max_length=MAX_INPUT_CHARACTERS)]
Task = Annotated[
    Text,
    Field(description="Only this task's dotted path, or this handler's name or dotted path, with its earlier names."),
]
Limit = Annotated[int, Field(ge=1, le=MAX_ROWS, description="The maximum number of results.")]
Id = Annotated[int | str, Field(description="The job id, as in logs and the admin (42 or '42'), or a Celery id.")]
Before = Annotated[int | str | None, Field(description="To get the next page, pass `next` from the previous response.")]
IncludePayload = Annotated[
    bool,
    Field(
        description=(
            "Include arguments, results, tracebacks and event data, if the server allows it. Values declared as "
            "sensitive stay masked."
        )
    ),
]


def parse_id_or_refuse(argument: Any, argument_name: str = "job id") -> int:
    """Return an id as an integer, or raise `Refused` if it is invalid."""
    id = parsed_id(argument)
    if id is None:
        raise Refused(f"Invalid {argument_name}: expected a positive integer, such as 42.")
    return id


def upper_id_limit(before: Any) -> int:
    """Return the exclusive upper limit of the ids on a page, given the `before` argument."""
    if before is None:  # This is the first page.
        return MAX_ID
    return parse_id_or_refuse(before, "`before` (pass `next` from the previous response)")


def parse_or_refuse(parse: Callable[[str], T], argument: str, refusal: str) -> T:
    """
    Return `parse(argument)`, or raise `Refused` with the text `refusal`.

    The parser's own message is dropped, because it may quote the client's value, which an MCP error never does.
    """
    try:
        return parse(argument)
    except ValueError:
        raise Refused(refusal) from None
