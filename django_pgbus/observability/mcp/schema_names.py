"""
Keep the released names of the types in the tools' output schemas.

Pydantic names each type after its class. Clients generate code from those names, so renaming a class must not change
the schema.
"""

from __future__ import annotations

from typing import Any, Final

# Maps a class name to the name under which the type was released.
RELEASED_NAMES: Final = {
    "AttemptInfo": "Attempt",
    "BatchInfo": "Batch",
    "ClaimInfo": "Claim",
    "EventInfo": "Event",
    "FailedEntryInfo": "FailedEntry",
    "GroupInfo": "Group",
    "HealthInfo": "Health",
    "HolderInfo": "Holder",
    "IntervalInfo": "Step",
    "JobInfo": "Job",
    "JobSummary": "Listed",
    "RangeInfo": "Range",
    "RunsInfo": "Ran",
    "StreamInfo": "Stream",
    "SubscriptionInfo": "Subscription",
    "SuggestedAction": "Press",
    "UnroutedTopicInfo": "Unrouted",
    "WhyAnswer": "Why",
    "WorkerInfo": "Worker",
}


def with_released_names(schema: Any) -> Any:
    """Return a copy of a JSON schema that has the released names in its titles, `$defs` and references."""
    if isinstance(schema, list):
        return [with_released_names(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    renamed = {key: with_released_names(value) for key, value in schema.items()}
    if isinstance(title := renamed.get("title"), str):  # A field that is called "title" has a dict here.
        renamed["title"] = _released(title)
    if "$ref" in renamed:
        renamed["$ref"] = "#/$defs/" + _released(renamed["$ref"].removeprefix("#/$defs/"))
    if "$defs" in renamed:
        renamed["$defs"] = {_released(name): definition for name, definition in renamed["$defs"].items()}
    return renamed


def _released(name: str) -> str:
    return RELEASED_NAMES.get(name, name)
