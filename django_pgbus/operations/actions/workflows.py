"""
Send a message to a workflow that waits in `receive()`.

The command line gives the message's key. A job's page in the admin gives the job and the number of its waiting step
instead, because the key may be secret and must not appear in a page or a URL.

Each tenant has its own message keys, so a message reaches only a workflow that waits in the same tenant.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple
from uuid import uuid4

from django import forms
from django.apps import apps
from django.db import transaction
from django.utils.translation import gettext
from django.utils.translation import gettext_lazy as _

from django_pgbus.conf import database, get_settings
from django_pgbus.exceptions import InvalidPayload
from django_pgbus.operations.actions.base import Action, Confirmation, Data, JSONField, Operator, RefusedError, Result
from django_pgbus.operations.reporting import formatting
from django_pgbus.operations.reporting.job import JobView
from django_pgbus.storage.jobs import stats as job_stats
from django_pgbus.tasks import middleware, tenant_keys
from django_pgbus.tasks.masking import MASK
from django_pgbus.workflows import mailbox, sending, stats, waking
from django_pgbus.workflows.waiting import require_key

if TYPE_CHECKING:
    from django_pgbus.storage.queues.models import Message


class Recipient(NamedTuple):
    """Where a message goes."""

    key: str
    masked_key: str = MASK
    job: Message | None = None  # None if the operator gave a key instead of a job
    tenant: middleware.Tenant | None = None


class MessageForm(forms.Form):
    """The value of a message."""

    value = JSONField(
        kind=None, label=_("Value"), help_text=_('JSON, such as {"ok": true} or "text". Empty means null.')
    )


class Send(Action):
    """Send a message to the query's `key`, or to the key that its `job` waits for in its `step`."""

    name = "send"
    label = _("Send message")
    permissions = ("pgbus.send_message",)
    not_found_message = _("Nothing was sent: the job is not waiting for this message any more.")

    def find(self, query: Data) -> Recipient | None:
        """Return the recipient, or None if the job does not wait for a message in that step."""
        if "key" in query:
            return _recipient_of_key(query["key"])
        return _recipient_of_step(query["job"], query["step"])

    def form(self, recipient: Recipient, data: Data | None) -> MessageForm:
        """Ask only for the value, because the query has named the recipient."""
        return MessageForm(data)

    def ask(self, recipient: Recipient) -> Confirmation:
        """Return the confirmation. Its message id makes a form that is submitted twice send one message."""
        first_in_line = waking.first_waiting(recipient.key, recipient.tenant)
        aside = ""
        # A message goes to the oldest workflow that waits for its key, which may not be the job that the operator chose.
        if recipient.job and first_in_line not in {None, recipient.job.pk}:
            text = gettext("Job %(id)s waits for the same key and is older, so it will get this message.")
            aside = text % {"id": first_in_line}
        return Confirmation(
            title=_("Send a message?"),
            key=formatting.printable(recipient.masked_key),
            warning=_("One workflow that waits for this key continues with this value. This cannot be undone."),
            aside=aside,
            button=self.label,
            hidden=[("id", uuid4())],
        )

    def carry_out(self, recipient: Recipient, data: Data, log: Operator) -> Result:
        """Send the message. Neither the result nor the log entry has the key or the value."""
        with transaction.atomic(using=database()):
            waiting_id = waking.first_waiting(recipient.key, recipient.tenant)
            try:
                was_sent = sending.send_in(recipient.tenant, recipient.key, data["value"], id=data.get("id"))
            except (InvalidPayload, ValueError) as error:
                raise RefusedError(str(error), invalid=True) from None
            if not was_sent:
                raise RefusedError(gettext("Nothing was sent: a message with this key and ID was sent before."))
            if recipient.job:
                log(recipient.job, gettext("Sent a message."))

        if waiting_id:
            text = gettext("The message was sent. Job %(id)s was waiting for it.") % {"id": waiting_id}
        else:
            text = gettext(
                "The message was only stored: no workflow is waiting for this key. It is deleted unless one receives "
                "it within %(time)s."
            ) % {"time": formatting.period(get_settings().WORKFLOW_MESSAGE_RETENTION)}
        return Result(text, document={"waiting_job": waiting_id})


def _recipient_of_key(key: str) -> Recipient:
    """
    Return the recipient for a key that the operator has typed.

    The key is used as typed, with one exception. If no workflow waits for " order-7 " but one waits for "order-7", the
    spaces are dropped.
    """
    try:
        require_key(key)
    except ValueError as error:
        raise RefusedError(str(error), invalid=True) from None

    tenant = middleware.identified_tenant()
    spellings = [key] if key == key.strip() else [key, key.strip()]
    for spelling in spellings:
        if waking.first_waiting(spelling, tenant):
            return Recipient(spelling, tenant=tenant)
    return Recipient(key, tenant=tenant)


def _recipient_of_step(job_id: int | None, step_number: int | None) -> Recipient | None:
    """Return the recipient for a job's step, or None unless that step is a `receive()` that is still waiting."""
    if job_id is None or step_number is None:
        return None
    job = job_stats.job(job_id)
    if job is None:
        return None

    # The steps of a JobView have masked keys, so the real key is read separately.
    key = _unmasked_key(job_id, step_number)
    for step in JobView(job).steps.awaited:
        waits_for_message = step.kind == "receive" and step.state == "waiting"
        if step.number == step_number and waits_for_message and key:
            # The step records the tenant in which it waits, if any. Otherwise the job's own tenant applies.
            tenant = mailbox.waiting_tenant(job_id, key) or tenant_keys.stored_tenant(job.payload or "")
            message = apps.get_model("pgbus", "Message")(id=job_id, task=job.task)
            return Recipient(key, masked_key=step.key, job=message, tenant=tenant)
    return None


def _unmasked_key(job_id: int, step_number: int) -> str | None:
    """Return the message key of a job's step, or None if there is no such step or it has no key."""
    # Read a page of one step. `max_bytes=0` leaves out the values of other steps: the result also has the steps in which
    # the job is suspended, and `listed` is false for those that are not on the page.
    for step in stats.page(job_id, start=step_number, limit=1, max_bytes=0):
        if step.listed and step.position == step_number:
            return step.key
    return None


SEND: Final = Send()
