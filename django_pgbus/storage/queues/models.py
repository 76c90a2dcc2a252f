"""
The tables that store jobs and queue state. `storage/queues/__init__.py` describes how jobs move between them.

PostgreSQL uses a partial index only for a statement whose WHERE clause implies the index's condition. Several indexes here
have a condition that is always true, such as `length(key) > 0`. It *reserves* the index for the statements that repeat
the condition, so that the planner cannot choose it for others.

`singular_lazy` is `gettext_lazy` under a name that `makemessages` skips. It marks texts that also appear with a count, so
that both uses share one entry in the catalogues.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from django.db import models
from django.db.models import F, Func, Q
from django.db.models.functions import Collate, Length
from django.db.models.lookups import GreaterThan
from django.utils.translation import gettext_lazy as _
from django.utils.translation import gettext_lazy as singular_lazy

from django_pgbus.storage.queues.fragments import AWAITS_TURN, NEWEST_KEY, NEWEST_WINS, SHARE


class JsonDocument(models.TextField[Any, Any] if TYPE_CHECKING else models.TextField):  # type: ignore[misc]
    """
    A `json` column that keeps the document exactly as it was written.

    `jsonb` would turn 1e22 into an integer and -0.0 into 0.0. Its indexing is not needed, since no query searches
    inside a payload.
    """

    def db_type(self, connection: Any) -> str:
        """Return the column type."""
        return "json"

    def get_placeholder(self, value: Any, compiler: Any, connection: Any) -> str:
        """Return the placeholder with a cast to json. Django versions before 6.1 call this method."""
        return "%s::json"

    def get_placeholder_sql(self, value: Any, compiler: Any, connection: Any) -> tuple[str, Any]:
        """Return the placeholder with a cast to json, and its parameters. Django 6.1 and later call this method."""
        if hasattr(value, "as_sql"):  # The value is an expression, such as F("payload").
            sql, params = compiler.compile(value)
            return f"{sql}::json", params
        return "%s::json", (value,)

    def from_db_value(self, value: Any, expression: Any, connection: Any) -> Any:
        """Return the stored JSON as a string, without decoding it."""
        return value

    def select_format(self, compiler: Any, sql: str, params: Any) -> tuple[str, Any]:
        """Select the column as text. psycopg would decode `json`, but an undecodable payload must still be readable."""
        return f"{sql}::text", params


class NextId(models.Func):
    """The next job id. All job tables share one sequence, so a job keeps its id when it moves between them."""

    template = "nextval('pgbus_task_id')"
    output_field = models.BigIntegerField()


class ClockTimestamp(models.Func):
    """The database's clock at the start of the statement."""

    template = "statement_timestamp()"
    output_field = models.DateTimeField()


class NextPosition(models.Func):
    """
    The next queue position, drawn only after the transaction has been assigned its transaction id.

    A transaction that has drawn a position therefore has a lower id than any transaction id assigned afterwards.
    storage/queues/claimer.py relies on that to tell when no more jobs can be committed below a position.
    """

    # The CASE is always true. It makes PostgreSQL call `pg_current_xact_id()`, which assigns the id, before `nextval()`.
    template = "nextval(CASE WHEN pg_current_xact_id() IS NOT NULL THEN 'pgbus_position'::regclass END)"
    output_field = models.BigIntegerField()


def members_index(name: str) -> models.Index:
    """Return a partial index for finding the jobs of a batch. Jobs outside a batch are not indexed."""
    return models.Index(fields=["batch_id", "id"], name=name, condition=models.Q(batch_id__isnull=False))


def events_index(name: str) -> models.Index:
    """Return a partial index for finding the jobs of an event. Most event ids are time-ordered, so it also sorts by age."""
    return models.Index(fields=["event_id", "id"], name=name, condition=models.Q(event_id__isnull=False))


def newest_index(name: str, *conditions: Q) -> models.Index:
    """Return a partial index for finding the jobs of a `debounce` or `keep_last` key. `conditions` narrow it."""
    key = Func(template=NEWEST_KEY, output_field=models.BigIntegerField())
    has_rule = Func(template=NEWEST_WINS, output_field=models.BooleanField())
    # The queries sort by `id + 0` too, which keeps the planner from using the primary key instead of this index.
    return models.Index(key, F("id") + 0, name=name, condition=Q(has_rule, *conditions))


class Work(models.Model):
    """The columns that all job tables share. A job keeps these values when it moves between tables."""

    id = models.BigIntegerField(_("ID"), primary_key=True, db_default=NextId())
    queue = models.CharField(_("queue"), max_length=200)
    priority = models.SmallIntegerField(_("priority"), db_default=0)
    task = models.TextField(_("task"))  # the dotted path of the task or handler
    # The alias of the job's backend in the TASKS setting.
    backend = models.CharField(_("backend"), max_length=200, db_default="default")
    payload = JsonDocument(_("arguments"))
    # The delivery number. It rises with each claim and never falls, so that only the newest claim can store an outcome.
    delivery = models.IntegerField(_("delivery"), db_default=0)
    # The runs that count towards `max_attempts`. A claim adds 1, which is subtracted again if the run does not count.
    attempts = models.IntegerField(_("attempts"), db_default=0)
    # A list of the job's last ten errors, oldest first, or NULL if it has never failed.
    errors = models.JSONField(_("errors"), null=True, blank=True)
    # The job's uniqueness key and concurrency limit (see storage/jobs/constraints.py), or NULL if it has no constraints.
    constraints = JsonDocument(_("constraints"), null=True)
    batch_id = models.BigIntegerField(_("batch"), null=True)  # the batch that the job belongs to, if any
    # `event_id` and `topic` are set only if the job runs an event handler. `task` is then the handler's path.
    event_id = models.UUIDField(_("event"), null=True)
    topic = models.CharField(_("topic"), max_length=255, null=True)  # noqa: DJ001  (an empty string is not a valid topic)
    enqueued_at = models.DateTimeField(_("enqueued at"), db_default=ClockTimestamp())

    class Meta:
        abstract = True

    def __str__(self) -> str:
        return f"{self.task} #{self.id}"


class Message(Work):
    """A job that is ready to run, or leased to a worker."""

    # Gives the claim order within the job's level. A job that becomes ready gets a new position, at the back, unless it
    # returns from a worker's buffer.
    position = models.BigIntegerField(_("position"), db_default=NextPosition())
    # The job was running when its worker process crashed or stopped responding, so it is rerun in isolation.
    suspect = models.BooleanField(_("suspect"), db_default=False)
    # The run is known to have started, so it uses an attempt if its lease expires. A heartbeat sets this, or for a
    # suspect the claim.
    started = models.BooleanField(_("started"), db_default=False)
    # The job was cancelled while it was leased. Its worker reads this, stops the run and archives the job.
    discard_requested = models.BooleanField(_("discard requested"), db_default=False)
    # Set together with `discard_requested` by `cancel(force=True)`.
    interrupt_requested = models.BooleanField(_("interrupt requested"), db_default=False)
    # When the lease expires unless its worker renews it. NULL means that the job is ready.
    leased_until = models.DateTimeField(_("leased until"), null=True)
    # When the job last became ready. For a delayed job or a requeued dead letter, `enqueued_at` would overstate the
    # wait.
    ready_at = models.DateTimeField(_("ready since"), db_default=ClockTimestamp())
    claimed_at = models.DateTimeField(_("claimed at"), null=True)
    # The worker process that has claimed the job last.
    worker = models.UUIDField(singular_lazy("worker"), null=True)
    # The call stack of a long job. It may be left from an earlier claim, so read it through `storage/queues/stacks.py`.
    stack = models.JSONField(null=True, editable=False)

    class Meta:
        db_table = "pgbus_messages"
        verbose_name = _("job")
        verbose_name_plural = _("jobs")
        default_permissions = ("view",)
        permissions = [
            ("discard_job", _("Can cancel jobs")),
            ("hand_back_job", _("Can requeue jobs")),
            ("run_job_now", _("Can run jobs before they are due")),
            ("force_cancel_job", _("Can force running jobs to stop")),
            ("send_message", _("Can send messages to workflows")),
            ("enqueue_task", _("Can enqueue tasks by hand")),
            ("view_job_log", _("Can view the logs of jobs")),
            ("rerun_job", _("Can run finished jobs again")),
        ]
        # Do not index the lease, delivery or attempts columns: a claim would no longer be a heap-only (HOT) update.
        indexes = [
            # Workers claim the jobs of each level in the order of this index.
            models.Index(fields=["queue", "priority", "suspect", "position"], name="pgbus_messages_line"),
            members_index("pgbus_messages_batch"),
            events_index("pgbus_messages_event"),
            newest_index("pgbus_messages_newest"),
        ]


class Delayed(Work):
    """A job that is not due yet because it is scheduled for later, waiting for a retry, snoozed or debounced."""

    class Reason(models.TextChoices):
        SCHEDULED = "scheduled", _("scheduled")
        RETRY = "retry", _("waiting for its next attempt")
        SNOOZED = "snoozed", singular_lazy("snoozed")
        # An idempotent handler's job waits for the event claim of another run to expire.
        OWNED = "owned", _("an earlier delivery may still be running")
        DEBOUNCED = "debounced", _("debounced")

    due_at = models.DateTimeField(_("due at"))
    reason = models.CharField(_("reason"), max_length=20, choices=Reason, db_default="scheduled")
    # The concurrency key whose slot an operator has taken from the job while it waited for a retry, and when. Once the job
    # is due, it is parked behind the jobs that waited for the key at that time.
    released_key = models.TextField(null=True, editable=False)  # noqa: DJ001
    released_at = models.DateTimeField(null=True, editable=False)
    # Nothing writes these two columns any more, but the previous release's model selects them.
    debounce_key = models.TextField(null=True, editable=False)  # noqa: DJ001
    first_call_at = models.DateTimeField(null=True, editable=False)

    class Meta:
        db_table = "pgbus_delayed"
        verbose_name = _("delayed job")
        verbose_name_plural = _("delayed jobs")
        default_permissions = ("view",)
        indexes = [
            # Finds each queue's jobs that are due first.
            models.Index(fields=["queue", "due_at"], name="pgbus_delayed_due"),
            members_index("pgbus_delayed_batch"),
            events_index("pgbus_delayed_event"),
            newest_index("pgbus_delayed_newest", ~Q(reason="scheduled")),
        ]


class Archived(Work):
    """A finished job: it succeeded, was discarded, or was skipped because another job handles the same event."""

    class Outcome(models.TextChoices):
        SUCCEEDED = "succeeded", singular_lazy("succeeded")
        DISCARDED = "discarded", _("discarded")
        SKIPPED = "skipped", singular_lazy("skipped")

    outcome = models.CharField(_("outcome"), max_length=20, choices=Outcome)
    result = JsonDocument(_("result"), null=True)
    # Records where `result` contains values of types that JSON lacks. This needs its own column because `result` is a
    # bare JSON value, with no room for metadata.
    result_types = JsonDocument(_("result types"), null=True)
    # Why the job was discarded or skipped, such as "expired", or another remark on its end. It is empty for a job that was
    # simply cancelled. Code compares it with fixed texts, as in `tasks/results.py`, so their wording is a stored format.
    note = models.TextField(_("note"), db_default="")
    worker = models.UUIDField(singular_lazy("worker"), null=True)
    started_at = models.DateTimeField(_("started at"), null=True)
    finished_at = models.DateTimeField(_("finished at"), db_default=ClockTimestamp())

    class Meta:
        db_table = "pgbus_archive"
        verbose_name = _("finished job")
        verbose_name_plural = _("finished jobs")
        default_permissions = ("view",)
        indexes = [
            models.Index(fields=["finished_at"], name="pgbus_archive_finished"),
            members_index("pgbus_archive_batch"),
            events_index("pgbus_archive_event"),
        ]


class BlockedExecution(Work):
    """A parked job: a job that waits outside its queue for a slot, a uniqueness key, a rate limit or a newer worker."""

    class WaitsFor(models.TextChoices):
        SEMAPHORE = "semaphore", _("a slot")
        KEY = "key", _("a uniqueness key")
        RATE = "rate", _("a rate limit")
        FEATURE = "feature", _("a newer worker")

    # What the job waits for. Features store values beyond these choices, for their own kinds of limit.
    waits_for = models.CharField(_("waits for"), max_length=20, choices=WaitsFor)
    # Which one of those it waits for, such as the concurrency key or the uniqueness key.
    key = models.TextField(_("key"))
    # The concurrency key of the job's limit, if any. If the job is waiting for a uniqueness key, it will need a slot of
    # this concurrency key once it has the uniqueness key.
    semaphore = models.TextField(_("concurrency key"), null=True)  # noqa: DJ001
    due_at = models.DateTimeField(_("due at"), null=True)  # the job may not run before this time; NULL once it is due
    # Keeps `Message.suspect` while the job is parked, so that a job that may have crashed a process still runs in isolation.
    suspect = models.BooleanField(_("suspect"), db_default=False)
    parked_at = models.DateTimeField(_("parked since"), db_default=ClockTimestamp())
    # When a job that waits for a slot or a rate limit expires, in seconds since 1970. It is copied from the payload so
    # that it can be indexed. The payload's value is authoritative.
    deadline = models.FloatField(null=True, editable=False)
    # Whether an operator has released the job's slot. The job must not get the slot straight back, so its `due_at` is
    # postponed again and again while jobs that were parked before it still wait for the key.
    released = models.BooleanField(null=True, editable=False)

    class Meta:
        db_table = "pgbus_blocked_executions"
        verbose_name = singular_lazy("parked job")
        verbose_name_plural = _("parked jobs")
        default_permissions = ("view",)
        indexes = [
            # Lists the waiting jobs of each key in the order in which they get the slot or uniqueness key. Jobs that are
            # due have a NULL `due_at`. The condition is true for every row, but PostgreSQL uses a partial index only if a
            # query's WHERE clause implies the condition. A query that filters only by id therefore cannot scan this index.
            models.Index(
                F("waits_for"),
                F("key"),
                F("due_at"),
                F("priority").desc(),
                F("id"),
                name="pgbus_blocked_line",
                condition=Q(waits_for__isnull=False),
            ),
            # Lets the promotion sweep find the keys of due jobs without reading the jobs that are scheduled for later.
            # PostgreSQL uses a partial index only for statements that repeat its condition, so `length(key) > 0` reserves
            # this one for the sweep. The sweep also sorts keys by the "C" collation, so that the planner does not choose
            # `pgbus_blocked_line` instead.
            models.Index(
                F("waits_for"),
                Collate("key", "C"),
                name="pgbus_blocked_awaited",
                condition=Q(due_at__isnull=True) & Q(GreaterThan(Length("key"), 0)),
            ),
            # Lists the jobs that wait for a rate limit by queue, so that a worker does not read those of other queues.
            # `length(queue) > 0` is always true. It reserves the index for the statements that repeat this condition.
            models.Index(
                F("key"),
                F("queue"),
                F("priority").desc(),
                F("id"),
                name="pgbus_blocked_rates",
                condition=Q(waits_for="rate", due_at__isnull=True) & Q(GreaterThan(Length("queue"), 0)),
            ),
            # Lists the jobs that wait for a slot or a uniqueness key by queue, so that paused queues need not be read.
            models.Index(
                F("waits_for"),
                F("key"),
                F("queue"),
                F("priority").desc(),
                F("id"),
                name="pgbus_blocked_line_by_queue",
                condition=Q(waits_for__in=["semaphore", "key"], due_at__isnull=True)
                & Q(GreaterThan(Length("queue"), 0)),
            ),
            # Lists the jobs that wait for a slot by share. Those without one are listed too, so that they get their turn.
            models.Index(
                F("key"),
                F("queue"),
                F("priority"),
                Func(template=SHARE, output_field=models.TextField()),
                F("id") + 0,
                name="pgbus_blocked_shares",
                condition=Q(Func(template=AWAITS_TURN, output_field=models.BooleanField())),
            ),
            # Lists the jobs that wait for any other kind of limit, by queue and in parking order.
            models.Index(
                fields=["waits_for", "key", "queue", "parked_at", "id"],
                name="pgbus_blocked_turns",
                condition=~Q(waits_for__in=["semaphore", "key", "rate", "feature"]),
            ),
            # For counting the parked jobs of each queue. The condition excludes no row. PostgreSQL uses a partial index only
            # for statements that repeat its condition, so the planner cannot choose this one for any other statement.
            models.Index(
                fields=["queue"], name="pgbus_blocked_queue", condition=Q(GreaterThan(Length("waits_for"), 0))
            ),
            # Finds the parked jobs of a queue whose due time has come, so that they can be marked as due.
            models.Index(fields=["queue", "due_at"], name="pgbus_blocked_due", condition=Q(due_at__isnull=False)),
            models.Index(fields=["parked_at"], name="pgbus_blocked_parked"),
            members_index("pgbus_blocked_batch"),
            events_index("pgbus_blocked_event"),
            # Finds the jobs that have expired while they were parked.
            models.Index(fields=["deadline"], name="pgbus_blocked_deadline", condition=Q(deadline__isnull=False)),
            newest_index("pgbus_blocked_newest"),
        ]


class DeadLetter(Work):
    """A job that failed and will not run again unless an operator retries it."""

    class Reason(models.TextChoices):
        EXHAUSTED = "exhausted", _("no attempts left")
        GAVE_UP = "gave_up", _("failed without further retries")

    reason = models.CharField(_("reason"), max_length=20, choices=Reason)
    worker = models.UUIDField(singular_lazy("worker"), null=True)
    started_at = models.DateTimeField(_("started at"), null=True)
    died_at = models.DateTimeField(_("failed at"), db_default=ClockTimestamp())
    # The first newer job of its `debounce` or `keep_last` key that has gone ahead since. A retry could undo that job's work.
    superseded_by = models.BigIntegerField(null=True, editable=False)

    class Meta:
        db_table = "pgbus_dead_letters"
        verbose_name = singular_lazy("dead letter")
        verbose_name_plural = _("dead letters")
        default_permissions = ("view",)
        permissions = [
            ("redrive_dead_letter", _("Can redrive dead letters")),
            ("discard_dead_letter", _("Can discard dead letters")),
        ]
        indexes = [
            models.Index(fields=["died_at"], name="pgbus_dead_letters_died"),
            models.Index(fields=["queue", "died_at"], name="pgbus_dead_letters_queue"),
            members_index("pgbus_dead_letters_batch"),
            events_index("pgbus_dead_letters_event"),
            newest_index("pgbus_dead_letters_newest", Q(superseded_by__isnull=True)),
        ]


class QueueState(models.Model):
    """Whether a queue is paused, since when, and by whom."""

    queue = models.CharField(_("queue"), max_length=200, primary_key=True)
    # When the queue was paused without an end time, or NULL.
    paused_at = models.DateTimeField(_("paused at"), null=True)
    paused_by = models.CharField(_("paused by"), max_length=200, db_default="")
    # The start and the end of a timed pause, which leaves `paused_at` NULL. Say an older django-pgbus, which does not know
    # these columns, pauses the queue during a timed pause. It sets only `paused_at`, so its pause does not end with the
    # timed one.
    timed_pause_at = models.DateTimeField(null=True)
    paused_until = models.DateTimeField(null=True)

    class Meta:
        db_table = "pgbus_queue_states"
        verbose_name = _("queue")
        verbose_name_plural = _("queues")
        default_permissions = ("view",)
        permissions = [("pause_queue", _("Can pause and resume queues"))]

    def __str__(self) -> str:
        return self.queue


class Level(models.Model):
    """
    A combination of queue, priority and suspect flag that is in use. Workers read these rows to learn where to claim.

    A suspect is a job whose worker process crashed or stopped responding.
    """

    pk = models.CompositePrimaryKey("queue", "priority", "suspect")
    queue = models.CharField(max_length=200)
    priority = models.SmallIntegerField()
    suspect = models.BooleanField()
    # When the level was last recorded as in use. A sweep deletes the row once the level is empty and this is a day old.
    seen_at = models.DateTimeField(db_default=ClockTimestamp())

    class Meta:
        db_table = "pgbus_levels"
        default_permissions = ()

    def __str__(self) -> str:
        return f"{self.queue} {self.priority}"
