"""The tables that store the steps of workflows, what they wait for, and the messages sent to them."""

from __future__ import annotations

from django.db import models


class StoredStep(models.Model):
    """One named step of a job: a function call, a sleep, a receive or a gather."""

    pk = models.CompositePrimaryKey("job_id", "name")
    job_id = models.BigIntegerField()  # Not a foreign key, because a job moves between tables.
    name = models.CharField(max_length=255)
    kind = models.TextField()  # "step", "sleep", "receive", "gather" or "on_cancel"
    number = models.IntegerField()  # the order in which the job's steps started, from 1
    state = models.TextField()  # "waiting", "done", "timed_out" or "failed"
    value = models.TextField(null=True)  # noqa: DJ001  (encoded like a task's result; NULL if there is none)
    key = models.TextField(null=True)  # noqa: DJ001  (the message key that the step waits for)
    batch_id = models.BigIntegerField(null=True)  # the batch of a gather's children
    due_at = models.DateTimeField(null=True)  # the end of a sleep, or the timeout of a receive
    atomic = models.BooleanField()
    delivery = models.IntegerField()  # identifies the run that last wrote this row
    started_at = models.DateTimeField()
    finished_at = models.DateTimeField(null=True)
    code_hash = models.TextField(null=True)  # noqa: DJ001  (the code whose replays must reach this step, if any)
    tenant = models.TextField(null=True)  # noqa: DJ001  (the schema in which a receive waits; NULL if unknown)
    tenant_id = models.TextField(editable=False, null=True)  # noqa: DJ001  (NULL if the name alone decides)

    class Meta:
        db_table = "pgbus_steps"
        default_permissions = ()
        indexes = [
            models.Index(fields=["batch_id"], name="pgbus_steps_batch", condition=models.Q(batch_id__isnull=False)),
            models.Index(
                fields=["key", "started_at"],
                name="pgbus_steps_receiving",
                condition=models.Q(kind="receive", state="waiting"),
            ),
        ]

    def __str__(self) -> str:
        return f"#{self.job_id}: {self.name}"


class WorkflowWait(models.Model):
    """The step at which a job is suspended. The row is stale unless the job still sleeps with this delivery number."""

    job_id = models.BigIntegerField(primary_key=True)
    delivery = models.IntegerField()
    step = models.CharField(max_length=255)
    key = models.TextField(null=True)  # noqa: DJ001  (the message key that wakes the job; NULL for a sleep)
    checked = models.BooleanField(db_default=False)  # whether the sweep has looked for a matching message
    concurrent = models.BooleanField(db_default=False)  # whether the job may have rows in `ConcurrentWait`

    class Meta:
        db_table = "pgbus_workflow_waits"
        default_permissions = ()
        indexes = [
            models.Index(fields=["key", "job_id"], name="pgbus_waits_key"),
            models.Index(fields=["job_id"], name="pgbus_waits_unchecked", condition=models.Q(checked=False)),
        ]

    def __str__(self) -> str:
        return f"#{self.job_id}: {self.step}"


class ConcurrentWait(models.Model):
    """One wait of a job that is suspended at several. A trigger deletes it when the job's `WorkflowWait` ends."""

    pk = models.CompositePrimaryKey("job_id", "step")
    job_id = models.BigIntegerField()
    delivery = models.IntegerField()
    step = models.CharField(max_length=255)
    key = models.TextField(null=True)  # noqa: DJ001  (the message key that wakes the job; NULL for a sleep)
    checked = models.BooleanField(db_default=False)  # whether the sweep has looked for a matching message

    class Meta:
        db_table = "pgbus_concurrent_waits"
        default_permissions = ()
        indexes = [
            models.Index(fields=["key", "job_id"], name="pgbus_concurrent_key"),
            models.Index(fields=["job_id"], name="pgbus_concurrent_unchecked", condition=models.Q(checked=False)),
        ]

    def __str__(self) -> str:
        return f"#{self.job_id}: {self.step}"


class WorkflowMessage(models.Model):
    """A message that was sent and that no job has received yet."""

    id = models.BigAutoField(primary_key=True)
    key = models.TextField()
    value = models.TextField()  # encoded like a task's result
    sent_at = models.DateTimeField()
    expires_at = models.DateTimeField()
    checked = models.BooleanField(db_default=False)  # whether the sweep has looked for a waiting job
    tenant = models.TextField(null=True)  # noqa: DJ001  (the only tenant that may receive it; NULL for any)
    tenant_id = models.TextField(editable=False, null=True)  # noqa: DJ001  (NULL if the name alone decides)
    has_default_expiry = models.BooleanField(null=True)  # whether send() got no `expires`; NULL if unknown

    class Meta:
        db_table = "pgbus_workflow_messages"
        default_permissions = ()
        indexes = [
            models.Index(fields=["key", "id"], name="pgbus_mailbox_key"),
            models.Index(fields=["expires_at"], name="pgbus_mailbox_expiry"),
            models.Index(fields=["id"], name="pgbus_mailbox_unchecked", condition=models.Q(checked=False)),
        ]

    def __str__(self) -> str:
        return f"Message {self.id}"


class Compensation(models.Model):
    """A job that on_cancel() has registered. The row is deleted when it is enqueued, withdrawn or no longer needed."""

    pk = models.CompositePrimaryKey("job_id", "name")
    job_id = models.BigIntegerField()  # the workflow
    name = models.CharField(max_length=255)  # the step that registered it
    task = models.TextField()
    queue = models.TextField()
    priority = models.SmallIntegerField()
    backend = models.TextField()
    payload = models.TextField()
    constraints = models.TextField(null=True)  # noqa: DJ001  (NULL if the job has no rules)
    due_at = models.DateTimeField(null=True)  # the job's `run_after`, if that is a time
    due_in = models.DurationField(null=True)  # the job's `run_after`, if that is a delay
    # Whether the workflow was a dead letter when it was last checked. Retention deletes a dead letter without a trace, so
    # only this shows that the missing workflow had failed, and that the job must be enqueued.
    is_dead = models.BooleanField(db_default=False)

    class Meta:
        db_table = "pgbus_compensations"
        default_permissions = ()

    def __str__(self) -> str:
        return f"#{self.job_id}: {self.name}"


class WorkflowMessageId(models.Model):
    """The id of a message that was sent to a key. Until the row expires, messages with that key and id are ignored."""

    pk = models.CompositePrimaryKey("key", "message_id")
    key = models.TextField()
    message_id = models.TextField()
    expires_at = models.DateTimeField()
    tenant_id = models.TextField(editable=False, null=True)  # noqa: DJ001  (NULL if the name in `key` alone decides)

    class Meta:
        db_table = "pgbus_workflow_message_ids"
        default_permissions = ()
        indexes = [models.Index(fields=["expires_at"], name="pgbus_mailbox_ids_expiry")]

    def __str__(self) -> str:
        return f"Message id {self.message_id}"
