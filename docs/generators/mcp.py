"""Build the page of MCP tools from the schemas that clients receive."""

from __future__ import annotations

from generators.common import code_list, paragraphs, table

INTRO = """# MCP tools

[Monitoring](../guides/monitoring.md) explains how to connect to the MCP server, and
[Data and privacy](../operations/data-and-privacy.md) which data it exposes. Clients receive the type, default and meaning
of each argument and field from `tools/list`.

Every tool is read-only and safe to repeat. A tool returns an error message if an argument is invalid, an id is unknown or
the database is unavailable. Required arguments are marked with an asterisk."""

RESULTS_INTRO = """## Results

Timestamps are in UTC, and fields that end in `_seconds` are in seconds. A count is an object whose `number` is only a lower
bound if its `more` is true. To get the next page of a list, pass the result's `next` as `before`. It is null on the last
page. A search reads for a limited time, so a page can be short or empty even though more jobs match."""

# A field that a page names enters the public surface, so this list is deliberately not generated from the schemas.
NESTED = """The objects inside a result use many of the same names, and `tools/list` describes them in full.
Their fields include:

- Jobs: `attempt` in `logs`, `done` in `progress`, and `value` in `steps`.
- Concurrency keys: `ordered` and `value`.
- Schedules: `cron`, `timezone`, `overlap`, `missed`, `max_missed`, `next_slot`, `last_slot`, `last_job_id`, `error_at` and
  `skips`. A skip has `reason`, `count`, `first`, `last` and `job_id`.
- Batches: `succeeded`. The `counts` of events: `succeeded` and `processed`.
- Streams: `oldest` and `partitions`.
- Workers: `host`, `pid`, `threads` and `dispatcher`.
- Runs: `succeeded` and `run_seconds`."""


def page() -> str:
    from django_pgbus.observability.mcp.tools import TOOLS

    purposes, results = [], []
    for tool in TOOLS.values():
        required = tool.input_schema.get("required", [])
        arguments = (f"`{name}`" + ("\\*" if name in required else "") for name in tool.input_schema["properties"])
        purposes.append((f"`{tool.name}`", paragraphs(tool.description)[0], ", ".join(arguments)))
        results.append((f"`{tool.name}`", code_list(tool.output_schema["properties"])))
    tools, fields = table(("Tool", "Purpose", "Arguments"), purposes), table(("Tool", "Fields"), results)
    return "\n\n".join([INTRO, tools, RESULTS_INTRO, fields, NESTED])
