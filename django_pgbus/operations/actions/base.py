"""
An action on one object, such as a queue, a key or a schedule, with its confirmation and its result.

The admin shows the confirmation as a page, and calls `carry_out()` when its form is posted. A `pgbus` command takes the
same steps in one go. The form fields that several actions use are at the end.
"""

from __future__ import annotations

import json
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final

from django.db import transaction
from django.db.models import Model
from django.forms import CharField, Field, Form, Textarea, ValidationError
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.conf import database
from django_pgbus.operations.reporting import inputs
from django_pgbus.operations.reporting.job_status import Text
from django_pgbus.operations.reporting.parked_summary import ParkedSummary
from django_pgbus.storage.postgres import retrying

Data = Mapping[str, Any]  # a query string, a posted form or the options of a command
EXPECTED_JSON: Final[dict[type | None, Any]] = {
    list: _("Enter a JSON array."),
    dict: _("Enter a JSON object."),
    None: _("Enter a JSON value."),
}


class RefusedError(Exception):
    """
    An action changed nothing. The message is safe to show.

    invalid: the input is to blame. The admin shows the form again, and a command exits as for a usage error.
    failed: an error is to blame. The admin shows the message as an error instead of a warning, as it does for `invalid`.
    """

    def __init__(self, text: Text, *, invalid: bool = False, failed: bool = False) -> None:
        super().__init__(str(text))
        self.invalid = invalid
        self.failed = invalid or failed


@dataclass(frozen=True, slots=True, kw_only=True)
class Confirmation:
    """
    What the operator is asked, on a page or in a terminal. The first five fields are shown in this order.

    destroys: whether work is lost or interrupted.
    number_to_type: a number of jobs that the operator must type to confirm in the admin.
    cancel_instead: the ids of jobs that the operator is offered to cancel, as an alternative to this action.
    halted_by: the dead letters that halt the action's keys. The operator is offered to retry or cancel them.
    parked: a summary of the parked jobs that would be discarded.
    """

    title: Text
    warning: Text = ""
    situation: Text = ""  # such as "Now: 3 ready, 1 running, 0 delayed."
    aside: Text = ""
    button: Text = ""  # Without a button, the action cannot be confirmed.
    destroys: bool = False
    highlights_warning: bool = False
    key: str = ""  # A masked key to show, if the title does not name the object.
    hidden: Sequence[tuple[str, Any]] = ()  # What the operator saw. `carry_out` gets it back as strings.
    number_to_type: int | None = None
    cancel_instead: Sequence[int] = ()
    halted_by: Sequence[int] = ()
    parked: ParkedSummary | None = None
    template: str = "confirm.html"
    context: Data = field(default_factory=dict)  # such as the template's `criteria` and `choices`


@dataclass(frozen=True, slots=True)
class Result:
    """What an action did. `notes` say what it left unchanged and why, and `document` is printed by `--json`."""

    text: Text
    changed: bool = True
    notes: Sequence[Text] = ()
    document: dict[str, Any] = field(default_factory=dict)
    idempotent: bool = False  # The command exits with 0 even if nothing changed.


@dataclass(frozen=True, slots=True)
class Operator:
    """The person who carries out an action. Calling it writes a log entry, which only the admin keeps."""

    by: str  # the person's name

    def __call__(self, about: Model, text: str, *, deleted: bool = False) -> None:
        """
        Do nothing, because a command keeps no log.

        The admin's subclass writes a `LogEntry` with `text` for the object `about`. `deleted` logs it as a deletion.
        """

    def log_ended_jobs(self, ids: Sequence[int], text: str) -> None:
        """Do nothing. The admin's subclass adds `text` to the history of each of these archived jobs."""

    def change(self, about: Model, apply: Callable[[], int], text: str | Callable[[int], str]) -> int:
        """
        Call `apply` and, if it changed anything, write a log entry in the same transaction. Return its result.

        `apply` returns how many things it changed. `text` may be a function of that number.
        """

        def transition() -> int:
            with transaction.atomic(using=database()):
                number_changed = apply()
                if number_changed:
                    self(about, text(number_changed) if callable(text) else text)
                return number_changed

        return retrying(transition)


class Action(ABC):
    """
    An action on one object. `find` loads the object, `ask` describes the action, and `carry_out` runs it once confirmed.

    Each of the three may raise RefusedError.
    """

    name: str
    label: Text
    permissions: tuple[str, ...]
    not_found_message: Text = ""

    @abstractmethod
    def find(self, query: Data) -> Any:
        """Return the object that the query string or the command's options name, or None if there is none."""

    @abstractmethod
    def ask(self, target: Any, /) -> Confirmation:
        """Return the confirmation for the object that `find` has returned."""

    @abstractmethod
    def carry_out(self, target: Any, /, data: Data, log: Operator) -> Result | Confirmation:
        """
        Run and log the action. `data` has the confirmation's hidden values and the cleaned values of the form.

        An action that takes several requests in the admin returns the page that continues it.
        """

    def form(self, target: Any, /, data: Data | None) -> Form | None:
        """Return the form for the action's inputs, bound to `data`, or None if it has no inputs."""
        return None

    def has_valid_hidden_fields(self, data: Data) -> bool:
        """
        Return whether the confirmation's hidden values came back valid. If they did not, the admin asks again.

        Only an action that depends on such values overrides this.
        """
        return True

    def find_or_refuse(self, query: Data) -> Any:
        """Return the object that `find` returns, or raise RefusedError."""
        target = self.find(query)
        if target is None:
            raise RefusedError(self.not_found_message)
        return target


class FutureField(CharField):
    """A duration from now, or a time."""

    def clean(self, value: Any) -> datetime | timedelta | None:
        """Return the duration or time, or None if the field is empty."""
        try:
            text = super().clean(value)
            return inputs.parse_future(text) if text else None
        except ValueError as error:
            raise ValidationError(str(error)) from None


class JSONField(Field):
    """An optional JSON array, object or, if `kind` is None, any value. Errors do not quote it, since it may be sensitive."""

    def __init__(self, kind: type | None, **options: Any) -> None:
        super().__init__(required=False, widget=Textarea({"rows": 3}), **options)
        self.kind = kind

    def to_python(self, value: Any) -> Any:
        """Parse the text when Django cleans the form. An empty field gives an empty array or object, or None."""
        return parse_json(value, self.kind)


def parse_json(value: Any, kind: type | None) -> Any:
    """
    Return the value of a JSON text, or raise ValidationError. `call_command()` may pass a value that is already parsed.

    `kind` is the required type: list, dict, or None for any. An empty text gives [], {} or None accordingly.
    """
    if value is None or (isinstance(value, str) and not value.strip()):
        return None if kind is None else kind()

    expected = EXPECTED_JSON[kind]
    try:
        value = json.loads(value) if isinstance(value, str) else value
    except json.JSONDecodeError as error:
        cause = gettext(
            "The text is not valid JSON at line %(line)d, column %(column)d. JSON needs double quotation marks, "
            "writes true, false and null in lower case, and has no comma after the last item."
        )
        raise ValidationError(f"{expected} {cause % {'line': error.lineno, 'column': error.colno}}") from None
    except (ValueError, RecursionError):  # A number is too long, or the nesting is too deep.
        raise ValidationError(expected) from None
    if kind is not None and not isinstance(value, kind):
        raise ValidationError(expected)
    return value
