"""
Convert the exception of a failed step to a value that can be stored, and back. Nothing is pickled.

The value is a JSON object. Its `details` hold the whole exception as a node of `snapshots.py`, and its `classes` repeat
those of that node.

The admin shows only a summary of an error. A stored value without `details` is such a summary. It has these keys:

    classes            the paths ("module:name") of the exception's class and its bases
    message, group     for an exception group: its message, and the summaries of its members
    messages, code     for Django's ValidationError
    args, attributes   for any other exception, as far as they are plain JSON
"""

from __future__ import annotations

from typing import Any

from django.core.exceptions import ValidationError

from django_pgbus.conf import get_settings
from django_pgbus.tasks.scrubbing import MASK
from django_pgbus.workflows.snapshots import (
    REQUEST,
    REQUEST_ATTRIBUTES,
    TAG,
    Snapshot,
    SuppressUserErrors,
    class_path,
    new_error,
    rebuild_error,
)


def error_to_value(error: BaseException, *, with_details: bool = True) -> dict[str, Any]:
    """Return the exception's classes, arguments, attributes and cause. Without details, only their names are stored."""
    # The details get only a third of the size limit, because their size is an estimate and JSON adds escapes.
    details = Snapshot(get_settings().MAX_PAYLOAD_BYTES // 3 if with_details else 0).error(error)
    return {"classes": details["classes"], "details": details}


def without_details(value: Any) -> Any:
    """
    Return a failed step's value with a summary in place of its `details`. This runs none of the project's code.

    An object in the details, such as a response, may contain secrets that the task does not declare.
    """
    if not isinstance(value, dict) or "details" not in value:
        return value
    other_keys = dict(value)
    return _summary(other_keys.pop("details")) | other_keys  # A summary that is stored beside the details wins.


def _summary(node: dict[str, Any]) -> dict[str, Any]:
    value: dict[str, Any] = {}
    attributes = node["attributes"]
    if "group" in node:
        value["message"] = node["message"] if _is_plain(node["message"]) else ""
        value["group"] = [_summary(member) for member in node["group"]]
    elif class_path(ValidationError) in node["classes"]:
        # Its text lists the messages of all fields, including one whose name suggests a secret and whose node is no list.
        hides_a_field = any(not isinstance(errors, list) for errors in attributes.get("error_dict", {}).values())
        message = attributes.get("message")
        is_one_message = isinstance(message, str) and not attributes.get("params")
        value["messages"] = None if hides_a_field else message if is_one_message else node.get("str")
        value["code"] = attributes.get("code") if _is_plain(attributes.get("code")) else None
    else:
        value["args"] = [argument if _is_plain(argument) else _text_of(argument) for argument in node["args"]]
        value["attributes"] = {
            name: _shown_attribute(name, attribute) for name, attribute in attributes.items() if _is_plain(attribute)
        }
    return {**value, "classes": node["classes"]}  # last, because `pgbus show` cuts a long value short


def _shown_attribute(name: str, node: Any) -> Any:
    """A request that is a dict is stored whole, for the replay, but only its method and URL are shown."""
    if isinstance(node, dict) and REQUEST.fullmatch(name):
        return {key: value if key in REQUEST_ATTRIBUTES else MASK for key, value in node.items()}
    return node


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
        with SuppressUserErrors():  # The attribute may be read-only, or refuse the value.
            object.__setattr__(error, attribute, attribute_value)
    return error
