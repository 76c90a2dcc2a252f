"""Send a message to a workflow."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple
from uuid import uuid4

from django import forms
from django.apps import apps
from django.db import transaction
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.actions.base import Action, Confirmation, Data, JSONField, Operator, RefusedError, Result
from django_pgbus.conf import database, get_settings
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.jobs import stats as job_stats
from django_pgbus.reporting import formatting
from django_pgbus.reporting.job import JobView
from django_pgbus.tasks import middleware, tenant_keys
from django_pgbus.tasks.masking import MASK
from django_pgbus.workflows import mailbox, sending, stats, waking
from django_pgbus.workflows.waiting import require_key

if TYPE_CHECKING:
    from django_pgbus.queues.models import Message


class Recipient(NamedTuple):
    """A message key. If a job's step named it, `shown` is the key as that job's page shows it."""

    key: str
    shown: str = MASK
    job: Message | None = None
    tenant: str | None = None


class MessageForm(forms.Form):
    """The value of a message."""

    value = JSONField(None, label=_("Value"), help_text=_('JSON, such as {"ok": true} or "text". Empty means null.'))


class Send(Action):
    """Send a message to a `key`, or to the key that a `job` waits for in a `step`, which keeps a secret key out of pages."""

    name = "send"
    label = _("Send message")
    permissions = ("pgbus.send_message",)
    gone = _("Nothing was sent: the job is not waiting for this message any more.")

    def find(self, query: Data) -> Recipient | None:
        """Return the recipient. Spaces around a key are ignored if a workflow waits for the key without them."""
        if "key" not in query:
            return _awaited(query["job"], query["step"])
        try:
            require_key(key := query["key"])
        except ValueError as error:
            raise RefusedError(str(error), invalid=True) from None
        tenant = middleware.current_tenant()
        awaited = (spelling for spelling in dict.fromkeys([key, key.strip()]) if waking.first_waiting(spelling, tenant))
        return Recipient(next(awaited, key), tenant=tenant)

    def form(self, found: Recipient, data: Data | None) -> MessageForm:
        """Return the form for the value."""
        return MessageForm(data)

    def ask(self, found: Recipient) -> Confirmation:
        """Return the confirmation. Its message id makes a form that is submitted twice send one message."""
        first = waking.first_waiting(found.key, found.tenant)
        ahead = gettext("Job %(id)s waits for the same key and is older, so it will get this message.") % {"id": first}
        return Confirmation(
            title=_("Send a message?"),
            key=formatting.printable(found.shown),
            warning=_("One workflow that waits for this key continues with this value. This cannot be undone."),
            aside=ahead if found.job and first not in {None, found.job.pk} else "",
            button=self.label,
            hidden=[("id", uuid4())],
        )

    def carry_out(self, found: Recipient, data: Data, log: Operator) -> Result:
        """Send the message. Neither the result nor the log entry has the key or the value."""
        with transaction.atomic(using=database()):
            waiting = waking.first_waiting(found.key, found.tenant)
            try:
                sent = sending.send_in(found.tenant, found.key, data["value"], id=data.get("id"))
            except (InvalidPayload, ValueError) as error:
                raise RefusedError(str(error), invalid=True) from None
            if not sent:
                raise RefusedError(gettext("Nothing was sent: a message with this key and ID was sent before."))
            if found.job:
                log(found.job, gettext("Sent a message."))
        if waiting:
            text = gettext("The message was sent. Job %(id)s was waiting for it.") % {"id": waiting}
        else:
            text = gettext(
                "The message was only stored: no workflow is waiting for this key. It is deleted unless one receives "
                "it within %(time)s."
            ) % {"time": formatting.period(get_settings().WORKFLOW_MESSAGE_RETENTION)}
        return Result(text, document={"waiting_job": waiting})


def _awaited(id: int | None, number: int | None) -> Recipient | None:
    if id is None or number is None or (job := job_stats.job(id)) is None:
        return None
    stored = {step.position: step.key for step in stats.page(id, start=number, limit=1, max_bytes=0) if step.listed}
    for step in JobView(job).steps.awaited:
        if (step.number, step.kind, step.state) == (number, "receive", "waiting") and (key := stored.get(number)):
            tenant = mailbox.waiting_tenant(id, key) or tenant_keys.tenant_of(job.payload or "")
            return Recipient(key, step.key, apps.get_model("pgbus", "Message")(id=id, task=job.task), tenant)
    return None


SEND: Final = Send()
