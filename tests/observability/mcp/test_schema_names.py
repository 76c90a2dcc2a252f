"""The output schemas keep the type names of version 0.1.0, from which clients may have generated code."""

import json
import re

import pytest

from django_pgbus.observability.mcp.tools import TOOLS

# For each tool, the title of its output schema and the names in its `$defs`.
RELEASED = {
    "pgbus_health": ("Health", "Count Status"),
    "pgbus_why": ("Why", "Count Holder Lease LimitedKey Lock Press"),
    "pgbus_queues": ("Queues", "Count Queue"),
    "pgbus_queue": ("Queue", "Count"),
    "pgbus_jobs": ("Jobs", "Listed"),
    "pgbus_job": ("Job", "Attempt"),
    "pgbus_dead_letters": ("Jobs", "Listed"),
    "pgbus_locks": ("Locks", "Count Lock"),
    "pgbus_concurrency": ("Concurrency", "Count Holder Lease LimitedKey"),
    "pgbus_batches": ("Batches", "Batch Count Places"),
    "pgbus_events": ("Events", "Count Counts EventCopy Subscription Unrouted"),
    "pgbus_event": ("Event", "Claim EventCopy"),
    "pgbus_streams": ("Streams", "Count Group Stream"),
    "pgbus_stream": ("StreamDetails", "Count FailedEntry Group Range Stream"),
    "pgbus_workers": ("Workers", "Health Worker"),
    "pgbus_throughput": ("Throughput", "Ran Step"),
}


@pytest.mark.parametrize("name", RELEASED)
def test_released_type_names_are_kept(name):
    title, types = RELEASED[name]
    schema = TOOLS[name].output_schema

    assert schema["title"] == title
    assert [schema["$defs"][one]["title"] for one in types.split()] == types.split()


@pytest.mark.parametrize("name", TOOLS)
def test_renaming_merges_no_types_and_breaks_no_reference(name):
    schema = TOOLS[name].output_schema
    original = TOOLS[name].output_adapter.json_schema(mode="serialization")

    assert len(schema["$defs"]) == len(original["$defs"])
    assert set(re.findall(r'"#/\$defs/(\w+)"', json.dumps(schema))) == set(schema["$defs"])
