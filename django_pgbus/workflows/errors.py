"""
Convert the exception of a failed step to a value that can be stored, and back. Nothing is pickled.

The value is a JSON object. Its `details` hold the whole exception as a *node* (see `snapshots.py`). A node is *plain* if it
is ordinary JSON, without a `TAG` key at any depth. The other keys are a summary, which the admin shows and workers of 0.2.0
read. Errors that 0.2.0 stored have only the summary:

    classes            the paths ("module:name") of the exception's class and its bases
    message, group     for an exception group: its message, and the summaries of its members
    messages, code     for Django's ValidationError
    args, attributes   for any other exception, as far as they are plain
"""

from __future__ import annotations

from typing import Any

from django.core.exceptions import ValidationError

from django_pgbus.conf import get_settings
from django_pgbus.workflows.snapshots import TAG, Probing, Snapshot, class_path, new_error, rebuild_error


def error_to_value(error: BaseException, *, with_details: bool = True) -> dict[str, Any]:
    """Return the exception's classes, arguments, attributes and cause. Without details, only their names are stored."""
    # The details get only a third of the size limit, because the summary repeats a part of them and JSON adds escapes.
    details = Snapshot(get_settings().MAX_PAYLOAD_BYTES // 3 if with_details else 0).error(error)
    return {**_summary(error, details), "details": details}


def _summary(error: BaseException, node: dict[str, Any]) -> dict[str, Any]:
    value: dict[str, Any] = {}
    if isinstance(error, BaseExceptionGroup):
        value["message"] = node["message"] if _is_plain(node["message"]) else ""
        value["group"] = [_summary(*member) for member in zip(error.exceptions, node["group"], strict=True)]
    elif isinstance(error, ValidationError):
        with Probing():  # Formatting the messages can run the project's code. If that raises, they are left out.
            messages: Any = error.message_dict if hasattr(error, "error_dict") else error.messages
            # The messages get room in proportion to the error's text, and so none if the details had no room for that.
            snapshot = Snapshot(len(node.get("str", "")) * 16)
            if hasattr(error, "message"):  # The error was created from one message, and not from a list or dict.
                messages = messages[0]
            messages = snapshot.node(messages)
            value["messages"] = messages if _is_plain(messages) else None
        code = node["attributes"].get("code")
        value["code"] = code if _is_plain(code) else None
    else:
        value["args"] = [argument if _is_plain(argument) else _text_of(argument) for argument in node["args"]]
        value["attributes"] = {
            name: attribute_node for name, attribute_node in node["attributes"].items() if _is_plain(attribute_node)
        }
    return {**value, "classes": node["classes"]}  # last, because `pgbus show` cuts a long value short


def _is_plain(node: Any) -> bool:
    if isinstance(node, dict):
        return TAG not in node and all(map(_is_plain, node.values()))
    return not isinstance(node, list) or all(map(_is_plain, node))


def _text_of(node: Any) -> str:
    """Return what the summary shows for an argument that is not plain: its text, or the name of an enum's member."""
    if isinstance(node, dict) and TAG in node:
        return str(node.get("str") or node.get("name") or "...")
    return "..."


def error_from_value(value: dict[str, Any]) -> BaseException:
    """Rebuild an exception without calling its constructor. If its class is gone, use the nearest base that exists."""
    original_path = value["classes"][0]
    name = original_path.rpartition(":")[2]
    error = rebuild_error(value["details"], name) if "details" in value else _from_summary(value)
    note = "A step raised this in an earlier run. The workflow then continued, so the step is not run again."
    if class_path(type(error)) != original_path:
        note += f" The original class, {original_path}, cannot be imported, so this is its base class."
    # This does what add_note() does, without running code of the error's class.
    notes = vars(error).get("__notes__")
    vars(error)["__notes__"] = [*(notes if type(notes) is list else ()), note]
    return error


def _from_summary(value: dict[str, Any]) -> BaseException:
    if "group" in value:
        return new_error(value["classes"], value["message"] or "", [_from_summary(member) for member in value["group"]])
    error = new_error(value["classes"])
    if isinstance(error, ValidationError):
        ValidationError.__init__(error, value.get("messages") or "", value.get("code"))
    else:
        error.args = tuple(value.get("args", ()))
    for attribute, attribute_value in value.get("attributes", {}).items():
        with Probing():  # This ignores the error from an attribute that is read-only or refuses the value.
            object.__setattr__(error, attribute, attribute_value)
    return error
