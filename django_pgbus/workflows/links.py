"""
The "chain" member of a payload, which holds the links that follow a job.

    {"chain":{"ids":[7,8],"next":[{"task":"shop.tasks.upload","payload":"...",...}]},"args":[],"kwargs":{}}

"ids" has the job id of every link, past and future. They are reserved when the chain is enqueued.
"""

from __future__ import annotations

import json
from typing import Any, Final, NamedTuple

from django_pgbus.exceptions import InvalidPayload
from django_pgbus.storage.formats.document import chain_member, has_chain
from django_pgbus.storage.formats.payload import decode
from django_pgbus.tasks.lookup import task_at
from django_pgbus.tasks.masking import MASK, shown_call

_MAX_ID: Final = 2**63 - 1
_encode: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


class Link(NamedTuple):
    """
    A link that is not enqueued yet.

    payload: its own arguments and options, without the previous result.
    limited: whether its task had a concurrency limit or a rate limit when the chain was enqueued.
    due_in, due_at: its `run_after`, in seconds after the previous link or in seconds since 1970.
    """

    task: str
    queue: str
    priority: int
    backend: str
    payload: str
    takes_result: bool
    limited: bool
    due_in: float | None = None
    due_at: float | None = None

    def __repr__(self) -> str:
        """Omit the arguments, because error trackers send the repr of local variables."""
        return f"<Link {self.task}>"


class StoredChain(NamedTuple):
    """A chain as one of its jobs stores it: the ids of all links, and the links after this job."""

    ids: tuple[int, ...]
    remaining: tuple[Link, ...]

    @property
    def position(self) -> int:
        """Return the index of this job in `ids`."""
        return len(self.ids) - len(self.remaining) - 1


def encoded(chain: StoredChain) -> str:
    """Return the JSON of the "chain" member."""
    remaining = [
        {name: value for name, value in link._asdict().items() if value is not None} for link in chain.remaining
    ]
    return _encode({"ids": chain.ids, "next": remaining})


def chain_in(document: str) -> StoredChain | None:
    """Return the chain in a task's stored payload, or None. Raises InvalidPayload if it is malformed."""
    if not has_chain(document):
        return None
    try:
        member = chain_member(document)
        chain = StoredChain(tuple(member["ids"]), tuple(_link(stored_link) for stored_link in member["next"]))
        if chain.position >= 0 and all(type(id) is int and 0 < id <= _MAX_ID for id in chain.ids):
            return chain
    except (TypeError, LookupError):
        pass  # The error is not chained, because its frames hold the links' arguments.
    raise InvalidPayload('The stored "chain" is malformed: expected job ids and a list of links.', path="chain")


def hides_result(document: str) -> bool:
    """
    Return whether a job's result must be masked, because the next link takes it as a sensitive first argument.

    If the chain or that link cannot be read, the result may be sensitive, so it is masked too.
    """
    try:
        chain = chain_in(document)
        if chain is None or not chain.remaining or not chain.remaining[0].takes_result:
            return False
        arguments = masked_arguments(chain.remaining[0], result=None)  # Any value shows whether it gets masked.
    except InvalidPayload:
        return True
    if arguments is None:
        return True
    args, _ = arguments
    return args[0] is MASK


def masked_arguments(link: Link, result: Any) -> tuple[list[Any], dict[str, Any]] | None:
    """
    Return a link's arguments for display, with `result` in place of the previous result and sensitive values masked.

    Return None if its task cannot be imported or its arguments cannot be read.
    """
    if (task := task_at(link.task)) is None:
        return None
    try:
        args, kwargs = decode(link.payload, typed=False)
        return shown_call(task, [result, *args] if link.takes_result else args, kwargs)
    except (TypeError, ValueError):
        return None


def _link(stored: dict[str, Any]) -> Link:
    # Unknown fields are ignored, because a newer release may write additional ones during a rolling deploy.
    link = Link(**{name: stored[name] for name in Link._fields if name in stored})
    match link:  # The pattern has the types of Link's fields, in their order.
        case (str(), str(), int(), str(), str(), bool(), bool(), float() | int() | None, float() | int() | None):
            return link
    raise TypeError("A field of the link has the wrong type.")
