# Prometheus alerting rules for django-pgbus. List this file in `rule_files`.
groups:
  - name: pgbus
    rules:
      - alert: PgbusNotReadable
        expr: pgbus_scrape_section_up == 0
        for: 5m
        annotations:
          summary: "The metrics section {{ $labels.section }} cannot be read."
          todo: "The scraped process logs the reason. If all sections fail, check the database."
      - alert: PgbusNoWorker
        expr: sum(pgbus_workers{health=~"beating|deaf"}) == 0
        for: 2m
        annotations:
          summary: "No worker is taking jobs."
          todo: "Check that runworker is running, then check its log and /ready. Jobs wait safely."
      - alert: PgbusQueueUnserved
        expr: pgbus_queue_ready > 0 and on (queue) pgbus_queue_workers == 0 and on (queue) pgbus_queue_paused == 0
        for: 5m
        annotations:
          summary: "No worker serves {{ $labels.queue }}."
          todo: "Start a worker for this queue, or correct the task's queue name."
      - alert: PgbusJobsStartLate
        expr: pgbus_queue_oldest_claimable_age_seconds > 300 and on (queue) pgbus_queue_paused == 0
        for: 5m
        annotations:
          summary: "The oldest job in {{ $labels.queue }} has waited {{ $value | humanizeDuration }}."
          todo: "If all threads are busy, add workers. Otherwise, the job's admin page shows why it waits."
      - alert: PgbusDeadLetters
        # A new or idle queue has no earlier sample, so delta() alone misses its first dead letter.
        expr: >
          delta(pgbus_queue_dead_letters[15m]) > 0
          or (pgbus_queue_dead_letters > 0 unless on (queue) last_over_time(pgbus_queue_dead_letters[1h] offset 15m) > 0)
        annotations:
          summary: "Queue {{ $labels.queue }} has new dead letters."
          todo: "Read the errors on the Errors page of the admin. Fix the cause, then retry the jobs."
  # Keep the rules for the features that you use.
  - name: pgbus-features
    rules:
      - alert: PgbusPaused
        expr: pgbus_queue_paused == 1
        for: 1h
        annotations:
          summary: "Queue {{ $labels.queue }} has been paused for an hour."
          todo: "The Queues page of the admin shows who paused it. Resume it, or silence this alert."
      - alert: PgbusDueNotMoved
        expr: pgbus_queue_oldest_due_age_seconds > 60
        for: 5m
        annotations:
          summary: "Delayed jobs in {{ $labels.queue }} are due but have not become ready."
          todo: "Check that a worker serves the queue, and look for database errors in its log."
      - alert: PgbusTaskFails
        expr: >
          sum by (task) (rate(pgbus_runs_total{outcome=~"failed|dead"}[15m]))
          / sum by (task) (rate(pgbus_runs_total{outcome=~"succeeded|failed|dead|snoozed"}[15m])) > 0.2
        for: 15m
        annotations:
          summary: "{{ $value | humanizePercentage }} of the runs of {{ $labels.task }} fail."
          todo: "Read the errors of the retrying jobs and dead letters in the admin."
      - alert: PgbusParkedForLong
        expr: pgbus_concurrency_blocked_oldest_age_seconds > 3600
        for: 10m
        annotations:
          summary: "A job has waited {{ $value | humanizeDuration }} for a concurrency slot."
          todo: "Find the holder on the Locks page of the admin. Release it only if it is not running."
      - alert: PgbusHaltedKeys
        expr: pgbus_keys_halted > 0
        for: 5m
        annotations:
          summary: "{{ $value }} keys of ordered jobs are halted by a dead letter."
          todo: "Find the dead letter on the Locks page of the admin, and retry or cancel it."
      - alert: PgbusPausedKeys
        expr: pgbus_keys_paused > 0
        for: 1d
        annotations:
          summary: "{{ $value }} concurrency or rate limits are set to 0."
          todo: "Resume the keys on the Locks page of the admin, unless they are meant to stay paused."
      - alert: PgbusPausedShares
        expr: pgbus_shares_paused > 0
        for: 1d
        annotations:
          summary: "{{ $value }} shares of concurrency keys are paused."
          todo: "Find them with pgbus locks, and resume them unless they are meant to stay paused."
      - alert: PgbusSilentWorkers
        expr: pgbus_workers{health="silent"} > 0
        for: 10m
        annotations:
          summary: "{{ $value }} worker processes have stopped sending heartbeats."
          todo: "Their jobs are requeued. Look for an out-of-memory kill or a lost machine."
      - alert: PgbusNoDispatcher
        expr: pgbus_dispatcher_elected == 0
        for: 10m
        annotations:
          summary: "No worker is running maintenance, such as purging old jobs."
          todo: "Run pgbus_doctor on a worker's host."
      - alert: PgbusGroupStuck
        expr: pgbus_stream_group_stalled == 1 or pgbus_stream_group_refusing == 1 or pgbus_stream_group_paused == 1 or pgbus_stream_group_backoff_seconds > 300
        for: 10m
        annotations:
          summary: "Consumer group {{ $labels.stream }}/{{ $labels.group }} is stalled, halted, paused or backing off."
          todo: "The stream's admin page shows the cause. If halted, see pgbus_doctor --repair-cursor."
      - alert: PgbusHaltedEntryKeys
        expr: pgbus_stream_group_halted_keys > 0
        for: 5m
        annotations:
          summary: "{{ $value }} keys of the consumer group {{ $labels.stream }}/{{ $labels.group }} are halted by a dead letter."
          todo: "Find the dead letter on the stream's admin page, and retry or discard it."
      - alert: PgbusScheduleLate
        # If you only run `runworker --burst`, set this threshold above the time between two runs.
        expr: pgbus_schedule_lateness_seconds > 60
        for: 5m
        annotations:
          summary: "A schedule is {{ $value | humanizeDuration }} overdue."
          todo: "Run pgbus_doctor, which names the schedule. Check that a worker is running."
      - alert: PgbusScheduleFailing
        expr: pgbus_schedule_count{state="failing"} > 0
        for: 5m
        annotations:
          summary: "{{ $value }} schedules cannot enqueue their jobs."
          todo: "Fix the error shown on the Schedules page of the admin. Workers retry automatically."
      - alert: PgbusRelayBehind
        expr: pgbus_stream_group_lag_seconds > 300 and on (stream, group) pgbus_relay_info
        for: 5m
        annotations:
          summary: "Relay {{ $labels.stream }}/{{ $labels.group }} is {{ $value | humanizeDuration }} behind."
          todo: "The Brokers page shows why it waits. Entries stay in the stream until they are sent."
      - alert: PgbusInboxDown
        expr: pgbus_inbox_up == 0
        for: 5m
        annotations:
          summary: "Inbox {{ $labels.inbox }} has no worker or cannot use its broker."
          todo: "Run pgbus_doctor. The broker keeps unread messages only until its retention limit."
      - alert: PgbusInboxLostMessages
        expr: pgbus_inbox_dropped_messages > 0 or pgbus_inbox_broker_lost_data > 0
        annotations:
          summary: "The broker may have deleted messages before inbox {{ $labels.inbox }} read them."
          todo: "Rewind the sending relays. The inbox skips the messages that it already has."
      - alert: PgbusOldTransaction
        expr: pgbus_oldest_transaction_age_seconds > 900
        for: 5m
        annotations:
          summary: "A transaction has been open for {{ $value | humanizeDuration }}. It blocks vacuum and can delay streams."
          todo: "pgbus_doctor names the session. End it, or set idle_in_transaction_session_timeout."
      - alert: PgbusCountersLeftOut
        expr: pgbus_series_left_out > 0
        for: 1h
        annotations:
          summary: "The metrics section {{ $labels.section }} exceeds its limit of series."
          todo: "Use fewer distinct names. For example, do not create a queue per customer."
