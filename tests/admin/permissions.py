"""The permissions that each admin page requires in addition to staff status."""

from __future__ import annotations

from typing import Final

VIEWS: Final = {
    "message": "view_message",
    "delayed": "view_delayed",
    "archived": "view_archived",
    "deadletter": "view_deadletter",
    "error": "view_deadletter",  # or view_delayed, for the jobs that wait for a retry
    "blockedexecution": "view_blockedexecution",
    "batch": "view_batch",
    "schedule": "view_schedule",
    "subscription": "view_subscription",
    "streamlog": "view_streamlog",
    "inboxstate": "view_inboxstate",
    "semaphore": "view_semaphore",
    "queuestate": "view_queuestate",
    "worker": "view_worker",
    "runcount": "view_runcount",
}
EDITORS: Final = {("schedule", "add"): "add_schedule", ("schedule", "edit"): "change_schedule"}
DECISIONS: Final = {
    ("message", "hand_back"): "hand_back_job",
    ("message", "discard"): "discard_job",
    ("message", "force_cancel"): "force_cancel_job",
    ("delayed", "run_now"): "run_job_now",
    ("delayed", "discard"): "discard_job",
    ("archived", "discard"): "discard_job",
    ("archived", "rerun"): "rerun_job",
    ("deadletter", "redrive"): "redrive_dead_letter",
    ("deadletter", "discard"): "discard_dead_letter",
    ("error", "retry"): "redrive_dead_letter",
    ("error", "discard"): "discard_dead_letter",
    ("blockedexecution", "run_now"): "run_job_now",
    ("blockedexecution", "discard"): "discard_job",
    ("message", "enqueue"): "enqueue_task",
    ("delayed", "send"): "send_message",
    ("blockedexecution", "send"): "send_message",
    ("schedule", "pause"): "pause_schedule",
    ("schedule", "resume"): "pause_schedule",
    ("schedule", "run"): "run_schedule",
    ("schedule", "delete"): "delete_schedule",
    ("subscription", "unbind"): "unbind_subscription",
    ("streamlog", "pause"): "pause_group",
    ("streamlog", "resume"): "pause_group",
    ("streamlog", "rewind"): "rewind_group",
    ("streamlog", "override"): "override_retention",
    ("streamlog", "redrive"): "redrive_entry",
    ("streamlog", "discard"): "discard_entry",
    ("streamlog", "redrive_dead"): "redrive_entry",
    ("streamlog", "discard_dead"): "discard_entry",
    ("semaphore", "release"): "release_slot",
    ("semaphore", "discard_parked"): "discard_parked",
    ("semaphore", "resume"): "override_limit",
    ("semaphore", "set_limit"): "override_limit",
    ("semaphore", "discard_lock"): "discard_lock",
    ("queuestate", "pause"): "pause_queue",
    ("queuestate", "resume"): "pause_queue",
    ("queuestate", "purge"): "discard_job",
}
