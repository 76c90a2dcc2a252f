"""
Turn a Python function into an MCP tool, with input and output schemas derived from its signature.

Arguments are validated before the function runs. Validation errors never repeat the values that the client sent.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final, get_type_hints  # noqa: TID251 (tools are our own functions)

from pydantic import BaseModel, ConfigDict, TypeAdapter, ValidationError, create_model

from django_pgbus.observability.mcp.formatting import Refused
from django_pgbus.signatures import read_signature


@dataclass(frozen=True, slots=True, kw_only=True)
class Tool:
    """One MCP tool: its function, its description, and the pydantic models of its arguments and result."""

    name: str
    description: str
    function: Callable[..., Any]
    input_model: type[BaseModel]
    output_adapter: TypeAdapter[Any]

    @classmethod
    def of(cls, function: Callable[..., Any]) -> Tool:
        """Create a tool from a function. The function's docstring becomes the tool's description."""
        hints = get_type_hints(function, include_extras=True)
        output_adapter = hints.pop("return")
        parameters = read_signature(function).parameters
        given: dict[str, Any] = {
            name: (hint, ... if parameters[name].default is inspect.Parameter.empty else parameters[name].default)
            for name, hint in hints.items()
        }
        return cls(
            name=function.__name__,
            description="\n\n".join(" ".join(part.split()) for part in (function.__doc__ or "").split("\n\n")).strip(),
            function=function,
            input_model=create_model(function.__name__, __config__=ConfigDict(extra="forbid", strict=True), **given),
            output_adapter=TypeAdapter(output_adapter),
        )

    @property
    def input_schema(self) -> dict[str, Any]:
        """Return the JSON schema of the tool's arguments."""
        return self.input_model.model_json_schema()

    @property
    def output_schema(self) -> dict[str, Any]:
        """Return the JSON schema of the tool's result."""
        schema: dict[str, Any] = with_released_names(self.output_adapter.json_schema(mode="serialization"))
        return schema

    def arguments(self, given: Any) -> dict[str, Any]:
        """Validate the client's arguments and return them as keyword arguments. Raise `Refused` if they are invalid."""
        try:
            checked = self.input_model.model_validate(given)
        except ValidationError as error:
            raise Refused(self._what_is_wrong(error)) from None
        return {name: getattr(checked, name) for name in self.input_model.model_fields}

    def call(self, arguments: dict[str, Any]) -> dict[str, Any]:
        """Call the tool's function and return its result as JSON-compatible data."""
        answered: dict[str, Any] = self.output_adapter.dump_python(self.function(**arguments), mode="json")
        return answered

    def _what_is_wrong(self, error: ValidationError) -> str:
        found: dict[str, str] = {}
        for problem in error.errors(include_url=False, include_input=False, include_context=False):
            name = str(problem["loc"][0]) if problem["loc"] else ""
            known = name in self.input_model.model_fields
            text = problem["msg"].removeprefix("Value error, ")
            if problem["type"] == "extra_forbidden":
                takes = ", ".join(self.input_model.model_fields) or "no arguments"
                text = f"there is no such argument; {self.name} takes {takes}"
            found.setdefault(name if known else "an argument", text[:1].lower() + text[1:])
        return " ".join(f"{name}: {text}." for name, text in found.items())


# --- Keep the released names of the types in the tools' output schemas --------------------------------------
# Pydantic names each type after its class. Clients generate code from those names, so renaming a class must not change
# the schema.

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
