"""
The names on each page of the API reference. Their descriptions are in their docstrings.

Whatever a page shows as code enters the public surface at the next release (`tests/compatibility/manual.py`). A class
therefore shows only the members that are listed here or that its docstring describes.
"""

from __future__ import annotations

from typing import NamedTuple


class Name(NamedTuple):
    """A function or class. Paths are relative to `django_pgbus`, and lists are separated by spaces."""

    path: str
    members: str = ""  # methods, properties and commented fields; asynchronous versions are found automatically
    hide: str = ""  # internal parameters
    required: str = ""  # parameters whose default only leads to a helpful error
    aliases: str = ""  # other public paths
    constructor: bool = True  # whether to show a class's parameters
    importable: bool = True  # whether `path` is public
    table: str = ""  # the section of a guide that tabulates the options, which the page then only names
    keep: str = ""  # the options that the page describes even so, because the guide says less

    @property
    def module(self) -> str:
        return f"django_pgbus.{self.path}".rpartition(".")[0]

    @property
    def name(self) -> str:
        return self.path.rpartition(".")[2]


class Page(NamedTuple):
    title: str
    intro: str
    names: list[Name]


def names(listed: str, module: str = "", *, constructor: bool = True) -> list[Name]:
    return [Name(f"{module}.{name}".lstrip("."), constructor=constructor) for name in listed.split()]


def received(path: str, members: str = "", aliases: str = "") -> Name:
    """Return a class that users can import, but that only pgbus or Django instantiates."""
    return Name(path, members, aliases=aliases, constructor=False)


def result(path: str, members: str = "") -> Name:
    """Return a class that has no public import path."""
    return Name(path, members, importable=False)


INDEX = """
    These pages describe the public functions and classes. Each signature begins with the import path. A class without one is
    only returned or passed to your code, so do not import it.

    A line that begins with `await` names the asynchronous version, which takes the same arguments. A default of `...` means
    that the argument is optional.

    `django_pgbus.signals` is described under [Signals](../signals.md), and `django_pgbus.models` under
    [Tables](../tables.md). `Task`, `TaskResult`, `InvalidTask` and `TaskResultDoesNotExist` belong to Django's Tasks
    framework.
"""

PAGES = {
    "tasks": Page(
        "Task API",
        "[The guide](../../guides/tasks.md) shows how to declare and enqueue tasks.",
        [
            Name("task", table="tasks.md#options", keep="unique limit rate debounce breaker"),
            result("tasks.task.PgbusTask", "enqueue using call"),
            Name("enqueue_many"),
            received("PgbusBackend", "enqueue enqueue_many get_result validate_task"),
            Name("apps.PgbusConfig", constructor=False),
        ],
    ),
    "job-control": Page(
        "Job control API",
        """
        [The guide](../../guides/job-control.md) shows how to follow and stop jobs. `result_or_id` is the `TaskResult` that
        `enqueue()` returned, or its id as a string or an integer.
        """,
        [
            *names("cancel is_cancelled wait_for_result report_progress get_progress run_command"),
            received("JobProgress", "percent"),
            Name("current_job"),
            received("JobInfo", aliases="middleware.JobInfo"),
            Name("failed_job"),
            received("FailedJob"),
            Name("pause_queue", aliases="tasks.lifecycle.pause_queue"),
            Name("resume_queue", aliases="tasks.lifecycle.resume_queue"),
        ],
    ),
    "declaring": Page(
        "Uniqueness, limit and breaker API",
        """
        The guides explain [uniqueness and limits](../../guides/uniqueness-and-limits.md),
        [order and rates](../../guides/order-and-rates.md) and
        [circuit breakers](../../guides/circuit-breakers.md). Put a decorator above or below `@task`, or pass an
        instance of its class to [`task()`](tasks.md#task), as in `@task(limit=Limit(to=4))`. A task can have one rule
        of each kind.
        """,
        [
            Name("ensures_uniqueness"),
            Name("Unique", table="uniqueness-and-limits.md#uniqueness"),
            Name("limits_concurrency", required="to"),
            Name("Limit", table="uniqueness-and-limits.md#concurrency-limits", keep="duration share_by"),
            Name("limits_rate", required="to per"),
            Name("Rate", table="order-and-rates.md#rate-limits"),
            Name("debounce", required="wait"),
            Name("Debounce", table="order-and-rates.md#debounce"),
            Name("circuit_breaker", required="on"),
            Name("CircuitBreaker", table="circuit-breakers.md"),
            *names("set_concurrency_limit set_share_weight set_rate_limit"),
            *names("holder", "uniqueness"),
            *names("jobs", "concurrency"),
        ],
    ),
    "middleware": Page(
        "Middleware API",
        """
        List middleware classes in `PGBUS["MIDDLEWARE"]`, as [the guide](../../guides/middleware.md) shows. The argument
        `job` is a [`JobInfo`](job-control.md#class-jobinfo).
        """,
        [
            received("Middleware", "name capture wrap awrap on_outcome", aliases="middleware.Middleware"),
            received("JobOutcome", "is_final", aliases="middleware.JobOutcome"),
            *names("LanguageMiddleware TimeZoneMiddleware", "middleware", constructor=False),
            received("contrib.tenants.TenantMiddleware"),
        ],
    ),
    "batches": Page(
        "Batch API",
        "[The guide](../../guides/batches.md) shows how to group jobs in a batch.",
        [
            Name("Batch", "is_open get add progress", table="batches.md", keep="properties on_conflict"),
            result("batches.batch.Progress", "done outstanding percent"),
            Name("current_batch"),
        ],
    ),
    "workflows": Page(
        "Workflow API",
        """
        [The guide](../../guides/workflows.md) shows how to write workflows and chains. Import the module with
        `from django_pgbus import workflows`. The argument `name` identifies a step within its job.
        """,
        [
            *names("step idempotency_key each sleep receive send gather", "workflows"),
            *names("on_cancel withdraw_on_cancel restart get_steps", "workflows"),
            received("workflows.Step"),
            *names("chain ignore_previous get_chain", "workflows"),
            received("workflows.Chain", "enqueue"),
            received(
                "workflows.ChainResult", "id status is_finished return_value errors refresh wait await_finished cancel"
            ),
        ],
    ),
    "schedules": Page(
        "Schedule API",
        """
        A schedule enqueues a task repeatedly, as [the guide](../../guides/schedules.md) shows. A *slot* is one of the
        times at which it is due.

        The functions that change a schedule work in the caller's transaction. A schedule declared with `@recurring` can
        be paused, resumed and run, but not changed or deleted. The argument `by` names who made the change.
        """,
        [
            Name("recurring"),
            Name("schedule", table="schedules.md#options"),
            result("schedules.operations.Scheduled"),
            *names("unschedule pause_schedule resume_schedule run_schedule current_slot"),
        ],
    ),
    "events": Page(
        "Event API",
        "[The guide](../../guides/events.md) shows how to publish and handle events.",
        [
            *names("publish publish_many"),
            Name("subscribe", table="events.md#handlers"),
            Name("Event", "correlation_id"),
        ],
    ),
    "streams": Page(
        "Stream API",
        """
        [The guide](../../guides/streams.md) shows how to write and consume streams. The functions in `groups` take the
        names of a stream and of a consumer group. The argument `by` names who made the change.
        """,
        [
            Name("Stream", "append append_many read head lag ensure id", table="streams.md#declare", keep="name"),
            Name("consume", table="streams.md#consume", keep="stream key"),
            Name("Entry", hide="at"),
            result("streams.stream.Lag"),
            *names("pause resume rewind repair", "streams.groups"),
            *names("redrive discard", "streams.exceptions"),
            Name("streams.logs.drop"),
        ],
    ),
    "live": Page(
        "Live update API",
        """
        [The guide](../../guides/live-updates.md) shows how to send updates to a browser. Import the module with
        `from django_pgbus import live`.
        """,
        [*names("job_response stream_response position", "live"), received("live.EventStreamRenderer")],
    ),
    "multiple-databases": Page(
        "Remote job and broker API",
        """
        [The guide](../../guides/multiple-databases.md) shows how to connect databases through a broker. You need the
        names in `transports` only to simulate an outage or to support another broker.
        """,
        [
            Name("remote"),
            result("brokers.remote.RemoteTask", "enqueue enqueue_many using"),
            result("brokers.remote.RemoteJob"),
            *names("relay brokers.inbox.state.take_over"),
            *names("get_transport close_transports reset_transports", "brokers.transports"),
            Name("brokers.transports.Transport", "send fetch acknowledge status subscriptions claim recover close"),
            received(
                "brokers.transports.MemoryTransport",
                "messages outage inject advance redeliver",
                aliases="brokers.transports.memory.MemoryTransport",
            ),
            *names("Outgoing SendResult BrokerSubscription", "brokers.transports"),
            Name("brokers.transports.Incoming", "id headers broker_id receipt"),
            Name(
                "brokers.transports.BrokerStatus",
                "max_age max_payload duplicate_window discards_old needs_subscription max_messages_per_subject is_volatile "
                "first_stored_at last_broker_id pending unacknowledged acknowledged_floor dropped_unread read_sequence "
                "is_ahead is_waiting",
            ),
        ],
    ),
    "celery": Page(
        "Celery API",
        """
        The app `django_pgbus.contrib.celery` has no functions or classes to import. Your code keeps using Celery's API, as
        [the guide](../../guides/coming-from-celery.md) shows. These parts of pgbus are meant for Celery projects:

        - The [settings](../settings.md) `CELERY_APP`, `CELERY_BEAT` and `CELERY_SEND_AT_ONCE`.
        - The [commands](../commands.md) `pgbus celery-check` and `pgbus_import_beat`.
        - [`live.job_response()`](live.md#livejob_response), which also accepts a Celery id or result.
        """,
        [],
    ),
    "testing": Page(
        "Testing API",
        """
        These helpers run jobs in the test's thread and transaction, as [the guide](../../guides/testing.md) shows. They
        work in a `TestCase`, in a `TransactionTestCase` and with pytest-django.

        The pytest fixtures `pgbus_run_enqueued`, `pgbus_enqueued`, `pgbus_run_workflow`, `pgbus_deliver_published`,
        `pgbus_consume_stream`, `pgbus_fire_schedules`, `pgbus_enqueued_remotely` and `pgbus_deliver_relayed` each give
        the test access to the database, and return the helper that they are named after.
        """,
        [
            *names("run_enqueued enqueued assert_enqueued assert_not_enqueued", "testing"),
            *names("run_workflow fire_schedules deliver_published", "testing"),
            received("testing.Delivered"),
            *names("published assert_published assert_not_published subscribed declare_subscriptions", "testing"),
            *names("consume_stream enqueued_remotely", "testing"),
            result("testing.brokers.WaitingRemoteJob"),
            *names("assert_enqueued_remotely assert_not_enqueued_remotely", "testing"),
            *names("run_relays deliver_relayed receive_message declare_remotes", "testing"),
            received("testing.PgbusTestMixin"),
            Name("embedded.EmbeddedPostgres", "dsn start database url stop"),
        ],
    ),
    "operations": Page(
        "Operations API",
        """
        These names perform the actions of [the admin](../../guides/admin.md) from code, read
        statistics, and set up [monitoring and MCP](../../guides/monitoring.md), [tracing](../../guides/tracing.md) and
        [routing](../../operations/postgresql.md).

        The argument `ids` takes job ids as integers, such as `[int(result.id)]`. The argument `most` limits the length
        of a list.
        """,
        [
            Name("tasks.lifecycle.discard"),
            result("storage.jobs.outcomes.Discarded"),
            Name("tasks.lifecycle.redrive"),
            result("storage.jobs.outcomes.Redriven"),
            *names("discard_dead run_now", "tasks.lifecycle"),
            result("storage.jobs.outcomes.RunNow"),
            Name("tasks.lifecycle.hand_back_running"),
            *names("release discard_parked", "concurrency"),
            Name("uniqueness.keys.discard_lock"),
            *names("overall by_task by_queue series rates totals", "insights.stats"),
            received("insights.stats.Window", "seconds step"),
            result(
                "insights.stats.Runs", "number failure_rate run_average wait_average run_percentile wait_percentile"
            ),
            result("insights.stats.Point"),
            Name("observability.prometheus.PgbusCollector", constructor=False),
            *names("appsignal.register opentelemetry.instrument", "observability"),
            received("observability.opentelemetry.PgbusInstrumentor"),
            received("Delivery"),
            *names("register Hook", "tasks.tracing"),
            received("tasks.tracing.Sending", "destination task id exception"),
            received(
                "tasks.tracing.Running", "task queue topic group message id attempt delivery batch waited count outcome"
            ),
            *names("observability.mcp.asgi.with_mcp admin.register"),
            received("routers.PgbusRouter"),
        ],
    ),
    "exceptions": Page(
        "Exceptions",
        """
        Your code raises `GiveUp`, `Snooze` and `TryLater` to tell the worker what to do with a job. pgbus raises the other
        exceptions, or records them in a job's errors. Every class on this page is also in `django_pgbus.exceptions`.
        """,
        [
            *names("GiveUp Snooze TryLater"),
            *names(
                "exceptions.PgbusError InvalidPayload exceptions.InvalidPayloadType InvalidQueue InvalidKey JobNotUnique "
                "ConcurrencyLimitExceeded TaskTimeout JobCancelled JobExpired TaskSuperseded exceptions.WorkerLost "
                "BatchError BatchFinished BatchDoesNotExist workflows.WorkflowError workflows.ReceiveTimeout "
                "workflows.ChildFailed workflows.FailedChild InvalidSchedule ScheduleDoesNotExist InvalidTopic "
                "InvalidHandler InvalidStream StreamDoesNotExist ConsumeRefused exceptions.MessageRefused",
                constructor=False,
            ),
            Name("brokers.transports.BrokerUnavailable"),
        ],
    ),
}
