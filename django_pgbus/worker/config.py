"""
A worker's configuration, and the parsers for `--queues`, `--streams` and `--inboxes`.

    default,mail: 10; critical: 5       two queue groups, each with its own threads
    *                                   all task queues, with the default number of threads
    *, @*                               all task queues and all event queues, taking turns
    mail_*, *, !reports: 20             queues that start with mail_ first, then all others except reports

A queue group claims from its queues in the order listed. Queues that match the same pattern take turns, and so do `*` and
`@*` when they are adjacent. A queue whose name starts with @ holds events, and `*` does not match it. Queue groups are
independent: if two of them match a queue, both serve it. The queues of `-Q` form one group, in which they all take turns.

`make_plan()` turns the options of `runworker` and the settings into a `WorkerPlan` for the supervisor, which holds the
`ProcessPlan` of each worker process.
"""

from __future__ import annotations

import math
import socket
import sys
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from multiprocessing.connection import Connection
from typing import Final, NamedTuple

from django_pgbus import features
from django_pgbus.brokers.config import get_config
from django_pgbus.conf import ANY_EVENT_QUEUE, EVENT_QUEUE, POOLS, PROCESS, THREAD, database, get_settings, is_given
from django_pgbus.conf import ANY_QUEUE as ANY
from django_pgbus.storage.queues.queue import check_name
from django_pgbus.tasks.task import process_paths
from django_pgbus.worker.cpus import usable_cpus
from django_pgbus.worker.django_setup import Project

MAX_THREADS: Final = 1000
MAX_TIME_LIMIT_SECONDS: Final = 366 * 86400
MAX_NAME_LENGTH: Final = 63
MAX_HEARTBEAT_STALL_SECONDS: Final = 5.0
# Celery's names for `--pool`, and the pool that each selects here.
CELERY_POOLS: Final = {"prefork": PROCESS, "processes": PROCESS, "solo": PROCESS, "threads": THREAD}
MINIMUM_BY_PLAN_FIELD: Final = {
    "lease": 0.1,
    "beat": 0.01,
    "poll": 0.01,
    "grace": 0,
    "max_jobs": 1,
    "max_memory": 1,
    "max_age": 0.1,
}


class PoolDefaults(NamedTuple):
    """
    What a feature's `planning.pool_defaults(pool)` asks of the process pool. The options of `runworker` override it.

    For example, the Celery integration passes on Celery's settings for the worker's concurrency and its children.
    """

    tasks: frozenset[str] = frozenset()  # These run in children even if the worker's default pool is that of threads.
    children: int | None = None  # in all worker processes together
    max_jobs: int | None = None  # of each child
    max_memory: int | None = None  # of each child, in bytes
    threads: int | None = None  # in all worker processes together


class _Sizes(NamedTuple):
    """The numbers of processes and threads that the user has chosen, by options or by settings."""

    processes: int
    threads: int | None  # the size of both pools in each process
    concurrency: int | None  # `-c`, a total that the processes divide among them


@dataclass(frozen=True, slots=True, kw_only=True)
class QueueGroupSpec:
    """One `;`-separated part of `--queues`: queue patterns, and the number of threads dedicated to them."""

    queues: tuple[str, ...]
    threads: int
    excluded: tuple[str, ...] = ()
    children: int = field(default=1, compare=False)  # as `threads`, for the jobs that need the process pool
    takes_turns: bool = False  # With `-Q`, the order of `queues` gives none of them priority.
    # Whether the group may claim jobs before a thread is free for them. It is False for a group that is written with
    # ": 1", whose user expects the jobs in order: a prefetched job goes to the end of its queue at a shutdown.
    prefetches: bool = field(default=True, compare=False)

    def __post_init__(self) -> None:
        if not self.queues:
            raise ValueError("A queue group must name at least one queue. Use '*' for all task queues.")
        if not 1 <= self.threads <= MAX_THREADS:
            raise ValueError(f"A queue group must have 1 to {MAX_THREADS} threads, got {self.threads}.")
        if self.children > MAX_THREADS:
            raise ValueError(
                f"A queue group can have at most {MAX_THREADS} children, got {self.children}. Lower the concurrency."
            )

    def __str__(self) -> str:
        exclusions = [f"!{pattern}" for pattern in self.excluded]
        return f"{','.join([*self.queues, *exclusions])}: {self.threads}"

    def rank(self, queue: str) -> int | None:
        """Return the position of `queue` in this group's claim order, or None if the group does not serve it."""
        if any(_matches(pattern, queue) for pattern in self.excluded):
            return None

        rank = next((rank for rank, pattern in enumerate(self.queues) if _matches(pattern, queue)), None)
        # None means that no pattern matches. The first pattern has no earlier one with which to share its rank.
        if rank is None or rank == 0:
            return rank

        # Queues of equal rank take turns. With `-Q` that is all of them.
        if self.takes_turns:
            return 0
        # In `*, @*` the two wildcards share a rank, so that a backlog of tasks does not starve the events.
        follows_other_wildcard = {self.queues[rank], self.queues[rank - 1]} == {ANY, ANY_EVENT_QUEUE}
        return rank - 1 if follows_other_wildcard else rank

    def serves(self, queue: str) -> bool:
        """Return whether a pattern matches `queue` and no exclusion does. The queue need not exist."""
        return self.rank(queue) is not None

    def choose(self, known: Iterable[str]) -> list[str]:
        """Return the queues in `known` that this group serves, sorted by claim order and then by name."""
        ranked_queues = ((self.rank(queue), queue) for queue in set(known))
        served_queues = sorted((rank, queue) for rank, queue in ranked_queues if rank is not None)
        return [queue for _, queue in served_queues]

    @property
    def is_serial(self) -> bool:
        """Return whether the group runs one sync job at a time, whichever pool that job needs."""
        return self.threads == self.children == 1

    @property
    def names(self) -> list[str]:
        """Return the queues that are named without a wildcard. They need not exist yet."""
        return [queue for queue in self.queues if not queue.endswith(ANY) and self.serves(queue)]


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcessPlan:
    """The configuration of one worker process. Times are in seconds and memory is in bytes. It must be picklable."""

    queue_groups: tuple[QueueGroupSpec, ...]
    database: str
    lease: float
    beat: float  # the interval between heartbeats
    poll: float  # the interval between polls
    grace: float
    # Whether `--grace` or SHUTDOWN_GRACE is set. If not, even a Celery task with `acks_late` may outlast the grace period.
    is_grace_given: bool = False
    burst: bool = False
    reload: bool = False
    pool: str = THREAD  # for the sync jobs whose task does not choose
    pool_option: str | None = None  # Only `--pool`, and not the POOL setting, overrides Celery's `worker_pool`.
    process_tasks: frozenset[str] = frozenset()  # tasks that are known to choose the process pool
    prestarts_children: bool = False
    # The process is replaced by a new one when it reaches one of these three limits.
    max_jobs: int | None = None
    max_memory: int | None = None
    max_age: float | None = None
    # A child of the process pool is replaced when it reaches one of these two. If `max_jobs` or `max_memory` is set, that
    # limit also applies to each child, in place of the one here.
    child_max_jobs: int | None = None
    child_max_memory: int | None = None
    log_level: int | None = None  # of the `django_pgbus` logger, unless the project has set one
    log_level_option: int | None = None  # Only an explicit `-l`, unlike `log_level`, also applies to Celery's loggers.
    streams: tuple[str, ...] = ()  # patterns of STREAM/GROUP
    # The consumer groups that the supervisor has imported, as (STREAM/GROUP, module). The process warns of those that it
    # should run but has not imported.
    known_groups: tuple[tuple[str, str], ...] = ()
    inboxes: tuple[str, ...] = ()  # keys of the INBOXES setting
    # False in a replacement process, so that a subscription which an operator has removed stays so until the next start.
    restores_subscriptions: bool = True
    project: Project | None = None  # With None, the process sets Django up from the settings module alone.
    # For the steps that are needed only once per `runworker`, such as a warning (`tickets.py`).
    tickets: dict[str, Connection] | None = None

    def __post_init__(self) -> None:
        for name, minimum in MINIMUM_BY_PLAN_FIELD.items():
            value = getattr(self, name)
            if value is not None and not minimum <= value < math.inf:
                raise ValueError(
                    f"{name.replace('_', ' ')} must be a finite number of at least {minimum:g}, got {value!r}."
                )

        if not self.queue_groups and not self.streams:
            raise ValueError("A worker needs at least one queue or stream. Use '*' for all task queues.")
        if self.pool not in POOLS:
            raise ValueError(f"--pool must be {' or '.join(POOLS)}, got {self.pool!r}.")
        if self.burst and self.reload:
            raise ValueError("--burst and --reload cannot be combined: drop --burst or --reload.")

        # A job must keep its lease although one heartbeat fails. The small margin absorbs rounding errors.
        if self.beat > self.lease / 3 + 1e-9:
            raise ValueError(
                f"The heartbeat interval ({self.beat:g} s) must not be more than a third of the lease ({self.lease:g} s)."
            )

    @property
    def threads(self) -> int:
        """Return the number of job threads, without those that only wait for a child."""
        return sum(group.threads for group in self.queue_groups)

    @property
    def renewal_timeout(self) -> float:
        """Return the seconds that a heartbeat's statement may take."""
        # The limit is normally half the interval. But with a heartbeat every 0.2 s, a database that stalls for 100 ms
        # would then fail it. So allow a longer stall, as long as it uses only a small part of the lease.
        tolerated_stall = min(MAX_HEARTBEAT_STALL_SECONDS, self.lease / 6)
        return max(self.beat / 2, tolerated_stall)

    @property
    def pool_sizes(self) -> list[int]:
        """Return the sizes for the scoreboard: the threads of each queue group, followed by the children of each."""
        return [group.threads for group in self.queue_groups] + [group.children for group in self.queue_groups]

    @property
    def of_child(self) -> ProcessPlan:
        """Return the plan for a child of the process pool. Its own limits apply only where the worker process has none."""
        return replace(
            self, max_jobs=self.max_jobs or self.child_max_jobs, max_memory=self.max_memory or self.child_max_memory
        )

    @property
    def queues_text(self) -> str:
        """Return the queue groups in the syntax of `--queues`, which `parse_queues` accepts."""
        return "; ".join(str(group) for group in self.queue_groups)

    def follows(self, name: str) -> bool:
        """Return whether this process runs the consumer group `name`, given as STREAM/GROUP."""
        return any(fnmatchcase(name, pattern) for pattern in self.streams)

    def unmatched(self, names: Collection[str]) -> list[str]:
        """Return the `--streams` patterns that match none of these consumer groups. A plain `*` is never returned."""
        specific_patterns = [pattern for pattern in self.streams if pattern not in {ANY, f"{ANY}/{ANY}"}]
        return [
            pattern.removesuffix(f"/{ANY}")  # The user has written `ledger` for the pattern `ledger/*`.
            for pattern in specific_patterns
            if not any(fnmatchcase(name, pattern) for name in names)
        ]

    def unmatched_queues(self, queues: Collection[str]) -> list[str]:
        """Return the served or excluded patterns that match none of these queues. `*` and `@*` are never returned."""
        patterns = dict.fromkeys(pattern for group in self.queue_groups for pattern in (*group.queues, *group.excluded))
        specific_patterns = [pattern for pattern in patterns if pattern not in {ANY, ANY_EVENT_QUEUE}]
        return [pattern for pattern in specific_patterns if not any(_matches(pattern, queue) for queue in queues)]

    def serves(self, queue: str) -> bool:
        """Return whether this process may claim jobs of `queue`. The queue need not exist."""
        return any(group.serves(queue) for group in self.queue_groups)


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerPlan:
    """The configuration of one `runworker` command, which runs `processes` worker processes."""

    process: ProcessPlan
    name: str
    processes: int = 1
    preload: bool = False  # The processes then share the imported project's memory (`supervisor/preloading.py`).
    # The queue groups of each process. They can differ: `-c 5` on two processes gives one three threads, and the other two.
    shares: tuple[tuple[QueueGroupSpec, ...], ...] = ()
    health: tuple[str, int] | None = None  # Without this address, nothing answers `/live` and `/ready`.
    time_limit: float | None = None  # seconds after which a burst stops as it does on SIGTERM
    # True if `runworker` was started from a shell, so that rerunning this program with the same arguments starts it again.
    from_command_line: bool = False

    def __post_init__(self) -> None:
        if self.processes < 1:
            raise ValueError(f"A worker needs at least one process, got {self.processes}.")
        if self.process.reload and self.processes > 1:
            raise ValueError("--reload supports only one process: drop --processes or --reload.")
        if self.process.reload and self.preload:
            raise ValueError("--preload and --reload cannot be combined: drop --preload or --reload.")

        if self.time_limit is not None and not self.process.burst:
            raise ValueError(
                "--time-limit applies only to --burst: add --burst, or recycle processes with --max-age. "
                "To limit each Celery task, set CELERY_TASK_TIME_LIMIT."
            )
        if self.time_limit is not None and not 0 < self.time_limit <= MAX_TIME_LIMIT_SECONDS:
            raise ValueError(
                f"--time-limit must be above 0 and at most {MAX_TIME_LIMIT_SECONDS} s, got {self.time_limit!r}."
            )

        if not 0 < len(self.name) <= MAX_NAME_LENGTH:
            raise ValueError(f"A worker name must have 1 to {MAX_NAME_LENGTH} characters, got {len(self.name)}.")

    def of_process(self, number: int) -> ProcessPlan:
        """Return the plan for one of the `--processes`, which are numbered from 0. Only their queue groups differ."""
        return replace(self.process, queue_groups=self.shares[number]) if self.shares else self.process


def make_plan(
    *,
    queues: str | None = None,
    equal_queues: str | None = None,
    events: bool = False,
    streams: str | None = None,
    inboxes: str | None = None,
    excluded: str | None = None,
    threads: int | None = None,
    concurrency: int | None = None,
    pool: str | None = None,
    processes: int | None = None,
    preload: bool | None = None,
    name: str | None = None,
    poll: float | None = None,
    grace: float | None = None,
    health: tuple[str, int] | None = None,
    burst: bool = False,
    time_limit: float | None = None,
    reload: bool = False,
    max_jobs: int | None = None,
    max_memory: int | None = None,
    max_age: float | None = None,
    child_max_jobs: int | None = None,
    child_max_memory: int | None = None,
    log_level: int | None = None,
    log_level_option: int | None = None,
    pool_defaults: PoolDefaults | None = None,
) -> WorkerPlan:
    """
    Build a worker's configuration from the arguments, with defaults from the settings. Raise ValueError if it is invalid.

    The arguments are the options of `runworker`, where `equal_queues` is `-Q` and `concurrency` is `-c`.

    - If any of `queues`, `equal_queues`, `events` and `streams` is given, the worker serves only what they name.
    - Inboxes are chosen separately: every worker reads all of those in the INBOXES setting, unless `inboxes` is given.
    - A `child_max_jobs` or `child_max_memory` of 0 means no limit, even if Celery's settings have one.
    - `pool_defaults` is no option. `pgbus celery-check` passes Celery's, to test them before the Celery integration is in
      INSTALLED_APPS.
    """
    settings = get_settings()

    sizes = _choose_sizes(processes, threads, concurrency, is_solo=pool == "solo", reload=reload)

    if equal_queues is not None:
        if queues is not None:
            raise ValueError("-Q and --queues cannot be combined: use -Q to take turns, or --queues for a ranking.")
        queues = _queue_group_from_celery_names(equal_queues)
    _check_concurrency(sizes, settings.QUEUES if queues is None else queues)
    queues, streams = _queues_and_streams_to_serve(queues, streams, events=events)

    # An installed feature's defaults replace `pool_defaults` as a whole, and the options override either. With `--reload`
    # the features are not asked, because that imports the tasks, and the reloader must survive a broken task module.
    defaults = pool_defaults or PoolDefaults()
    if queues is not None and not reload:
        defaults = _pool_defaults_of_features(pool) or defaults
    # Translate Celery's names only after asking the features. The Celery integration tells its `--pool threads` from our
    # `--pool thread`, and takes the number of threads from Celery's settings only for the former.
    if pool:
        pool = CELERY_POOLS.get(pool, pool)

    if sizes.processes < 1:
        raise ValueError(f"A worker needs at least one process, got {sizes.processes}.")
    shares: tuple[tuple[QueueGroupSpec, ...], ...] = ()
    if queues is not None:
        shares = _divide_among_processes(queues, excluded or "", sizes, defaults, takes_turns=equal_queues is not None)

    # A feature's tasks that run in children, such as Celery's, matter only to a worker that serves a task queue. It then
    # starts its children in advance, and may preload the project.
    patterns = [pattern for groups in shares for group in groups for pattern in group.queues]
    serves_task_queues = any(not pattern.startswith(EVENT_QUEUE) for pattern in patterns)
    forks_tasks = serves_task_queues and bool(defaults.tasks)

    process = ProcessPlan(
        queue_groups=shares[0] if shares else (),
        streams=parse_streams(streams),
        inboxes=parse_inboxes(ANY if inboxes is None else inboxes),
        database=database(),
        lease=settings.VISIBILITY_TIMEOUT,
        beat=settings.beat_interval,
        poll=settings.POLL_INTERVAL if poll is None else poll,
        grace=settings.SHUTDOWN_GRACE if grace is None else grace,
        is_grace_given=grace is not None or is_given("SHUTDOWN_GRACE"),
        burst=burst,
        reload=reload,
        pool=pool or settings.POOL,
        pool_option=pool,
        # Besides a feature's tasks, these are the imported tasks that are declared with `pool="process"`.
        process_tasks=defaults.tasks.union(process_paths),
        prestarts_children=(pool or settings.POOL) == PROCESS or forks_tasks,
        child_max_jobs=_child_limit(child_max_jobs, defaults.max_jobs),
        child_max_memory=_child_limit(child_max_memory, defaults.max_memory),
        max_jobs=max_jobs,
        max_memory=max_memory,
        max_age=max_age,
        log_level=log_level,
        log_level_option=log_level_option,
    )

    if preload is None:
        preload = not reload and _preloads_by_default(forks_tasks=forks_tasks)
    if health is None and settings.HEALTH_PORT is not None:
        health = ("", settings.HEALTH_PORT)  # The empty host listens on every address.
    return WorkerPlan(
        process=process,
        name=name or socket.gethostname()[:MAX_NAME_LENGTH],
        processes=sizes.processes,
        preload=preload,
        shares=shares,
        health=health,
        time_limit=time_limit,
    )


def _choose_sizes(
    processes: int | None, threads: int | None, concurrency: int | None, *, is_solo: bool, reload: bool
) -> _Sizes:
    """Complete the options `--processes`, `--threads` and `-c` from the settings."""
    if is_solo:  # As in Celery, `--pool solo` runs one job at a time, and overrides -c.
        return _Sizes(processes=processes or 1, threads=1, concurrency=None)

    settings = get_settings()
    if processes is None:
        processes = 1 if reload else settings.PROCESSES
    # A THREADS that the project has set counts as `--threads`, and so overrides the sizes that a feature asks for.
    if threads is None and concurrency is None and is_given("THREADS"):
        threads = settings.THREADS
    return _Sizes(processes, threads, concurrency)


def _queues_and_streams_to_serve(queues: str | None, streams: str | None, *, events: bool) -> tuple[str | None, str]:
    """
    Return the values of `--queues` and `--streams`. The first is None if the worker only consumes streams.

    A user who names any work gets only that work, so the settings apply only if none of the options is given.
    """
    if events:
        queues = ANY_EVENT_QUEUE if queues is None else f"{queues}; {ANY_EVENT_QUEUE}"
    if queues is None and streams is None:
        settings = get_settings()
        return settings.QUEUES, settings.STREAMS

    if streams is not None and not any(_split_at_commas(streams)):
        raise ValueError("--streams must name at least one consumer group. Use STREAM/GROUP, STREAM or '*'.")
    return queues, streams or ""


def _pool_defaults_of_features(pool: str | None) -> PoolDefaults | None:
    """Return the answer of the first feature that has one. `pool` is `--pool`, and may be one of Celery's names."""
    answers = (hook(pool) for hook in features.attributes("planning", "pool_defaults"))
    return next(filter(None, answers), None)


def _divide_among_processes(
    queues: str, excluded: str, sizes: _Sizes, defaults: PoolDefaults, *, takes_turns: bool
) -> tuple[tuple[QueueGroupSpec, ...], ...]:
    """
    Return the queue groups of each process.

    A group's own count, as in `mail: 10`, wins. Next come `--threads`, `-c`, a feature's `defaults`, and lastly the
    default of THREADS for threads and the number of CPUs for children. A THREADS that is set counts as `--threads`, unless
    `-c` is given.
    """
    total_threads = sizes.concurrency or defaults.threads
    shares = []
    for number in range(sizes.processes):
        share = _share_of_process(total_threads or defaults.children, number, sizes.processes)
        if sizes.threads is not None:
            threads = children = sizes.threads
        elif total_threads:
            threads = children = share
        else:  # A feature's total of children, or the number of CPUs, does not apply to threads.
            threads = get_settings().THREADS
            children = share

        groups = parse_queues(queues, threads=threads, children=children, excluded=excluded)
        shares.append(tuple(replace(group, takes_turns=takes_turns) for group in groups))
    return tuple(shares)


def _share_of_process(total: int | None, process_number: int, processes: int) -> int:
    """Return one process's share of `total` threads or children. Without a total, the processes share the CPUs."""
    if not total:
        return math.ceil(usable_cpus() / processes)
    # Deal them out in turn: of 5, the first of two processes gets the numbers 0, 2 and 4. Each process needs at least one.
    return max(1, len(range(process_number, total, processes)))


def _child_limit(option: int | None, default: int | None) -> int | None:
    """Return a limit for each child, or None for no limit. An option of 0 turns the default off."""
    if option is None:
        return default
    return option or None


def _preloads_by_default(*, forks_tasks: bool) -> bool:
    """Return the setting `PRELOAD`. If that is unset, preload on Linux if a feature's tasks run in forked children."""
    settings = get_settings()
    if settings.PRELOAD is not None:
        return settings.PRELOAD
    return forks_tasks and settings.POOL_START_METHOD == "fork" and sys.platform == "linux"


def _queue_group_from_celery_names(text: str) -> str:
    """Return the `--queues` value for the names in `-Q`, each of them once."""
    queues = dict.fromkeys(_celery_queue(name) for name in _split_at_commas(text))
    if not queues:
        raise ValueError("-Q must name at least one queue. Drop it to serve all queues.")
    return ",".join(queues)


def _celery_queue(name: str) -> str:
    """Return the queue that a name in `-Q` stands for. The Celery transport escapes some characters."""
    for translate in features.attributes("planning", "queue_name"):
        name = translate(name)
    return check_name(name)


def _check_concurrency(sizes: _Sizes, queues: str) -> None:
    """Raise ValueError if `-c`, which is a total for the whole worker, cannot be divided among its processes."""
    if sizes.concurrency is None:
        return
    if sizes.threads is not None:
        raise ValueError("-c and --threads cannot be combined: -c is the total, and --threads is for each process.")
    if ":" in queues or ";" in queues:
        raise ValueError(f"-c needs one queue group without a count, got {queues!r}. Drop -c, or name queues with -Q.")
    if sizes.concurrency < sizes.processes:
        raise ValueError(f"-c must be at least the number of processes ({sizes.processes}), got {sizes.concurrency}.")


def parse_queues(text: str, *, threads: int, children: int = 1, excluded: str = "") -> tuple[QueueGroupSpec, ...]:
    """
    Parse a `--queues` value into queue groups. Raise ValueError if it is invalid.

    `threads` and `children` apply to groups without a count. The queues in `excluded` are excluded from every group.
    """
    always_excluded = tuple(_check_pattern(name) for name in _split_at_commas(excluded))
    queue_groups = [
        _parse_queue_group(part, threads=threads, children=children, always_excluded=always_excluded)
        for part in text.split(";")
        if part.strip()
    ]
    if not queue_groups:
        raise ValueError("Expected at least one queue name. Use '*' for all task queues.")

    for group in queue_groups:
        for exclusion in group.excluded:
            if all(_covers(exclusion, pattern) for pattern in group.queues):
                raise ValueError(f"Queue group {str(group)!r} excludes every queue that it names.")
    return tuple(queue_groups)


def _parse_queue_group(part: str, *, threads: int, children: int, always_excluded: tuple[str, ...]) -> QueueGroupSpec:
    """Parse one part of a `--queues` value, such as `mail_*, !mail_bulk: 20`."""
    names, colon, count_text = part.partition(":")

    queues: list[str] = []
    exclusions = list(always_excluded)
    for name in _split_at_commas(names):
        pattern = _check_pattern(name.removeprefix("!"))
        if name.startswith("!"):
            exclusions.append(pattern)
        elif pattern in queues:
            raise ValueError(f"Queue {pattern!r} is listed twice in {part.strip()!r}.")
        else:
            queues.append(pattern)
    if not queues:
        raise ValueError(f"Queue group {part.strip()!r} names no queue. Use '*' for all task queues.")

    count = _parse_count(count_text, part) if colon else None
    return QueueGroupSpec(
        queues=tuple(queues),
        threads=threads if count is None else count,
        children=children if count is None else count,
        prefetches=count != 1,  # With ": 1", the jobs must start in their order.
        excluded=tuple(dict.fromkeys(exclusions)),
    )


def parse_streams(text: str) -> tuple[str, ...]:
    """Parse a `--streams` value into STREAM/GROUP patterns, or raise ValueError. STREAM alone means all its groups."""
    patterns = []
    for name in _split_at_commas(text):
        stream, slash, group = name.partition("/")
        has_empty_part = not stream or (slash and not group)
        if has_empty_part or "/" in group:
            raise ValueError(f"Invalid consumer group {name!r}: expected STREAM/GROUP, or STREAM for all its groups.")
        patterns.append(f"{stream}/{group or ANY}")
    return tuple(patterns)


def parse_inboxes(text: str) -> tuple[str, ...]:
    """Parse an `--inboxes` value into names of inboxes, or raise ValueError. `*` means all, and "" none."""
    inboxes = get_config().inboxes
    names = tuple(dict.fromkeys(_split_at_commas(text)))
    for name in names:
        if name != ANY and name not in inboxes:
            raise ValueError(f"PGBUS['INBOXES'] has no inbox {name!r}. Configured: {', '.join(inboxes) or 'none'}.")
    return tuple(inboxes) if ANY in names else names


def _split_at_commas(text: str) -> Iterator[str]:
    return (name for raw in text.split(",") if (name := raw.strip()))


def _check_pattern(name: str) -> str:
    if ANY in name[:-1]:
        raise ValueError(f"Invalid queue pattern {name!r}: '*' is allowed only at the end.")

    if name not in {ANY, ANY_EVENT_QUEUE}:
        bare_name = check_name(name.removeprefix(EVENT_QUEUE).removesuffix(ANY))
        if bare_name.startswith(EVENT_QUEUE):
            raise ValueError(f"Invalid queue name {name!r}: it begins with more than one {EVENT_QUEUE}.")
    return name


def _parse_count(count_text: str, part: str) -> int:
    digits = count_text.strip()
    if not (digits.isascii() and digits.isdigit()):
        raise ValueError(f"Invalid queue group {part.strip()!r}: expected a thread count after ':', got {digits!r}.")
    return int(digits)


def _matches(pattern: str, queue: str) -> bool:
    if pattern == ANY:  # A bare `*` stands for the task queues only.
        return not queue.startswith(EVENT_QUEUE)
    if pattern.endswith(ANY):
        return queue.startswith(pattern.removesuffix(ANY))
    return queue == pattern


def _covers(exclusion: str, pattern: str) -> bool:
    """Return whether `exclusion` matches every queue that `pattern` matches."""
    if not pattern.endswith(ANY):
        return _matches(exclusion, pattern)
    if exclusion == ANY:  # A bare `*` stands for the task queues only.
        return not pattern.startswith(EVENT_QUEUE)
    # Only a shorter or equal prefix covers a prefix: `mail*` covers `mail_bulk*`.
    return exclusion.endswith(ANY) and pattern.removesuffix(ANY).startswith(exclusion.removesuffix(ANY))
