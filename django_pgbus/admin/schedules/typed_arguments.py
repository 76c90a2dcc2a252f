"""Keep the types of a schedule's arguments, such as UUID and Decimal, while they are edited as JSON text."""

from __future__ import annotations

from typing import Any

from django import forms
from django.utils.translation import gettext

from django_pgbus.tasks.encoding.kinds import PARSE_ERRORS, TYPED, from_text, to_text


def with_types_of(stored: Any, edited: Any) -> Any:
    """
    Return `edited`, with each string converted to the type of the value at the same key or index in `stored`.

    Raises ValidationError if a string is not valid for its type. Values that have no counterpart in `stored` stay plain
    JSON.
    """
    if edited is stored or edited is None:  # The form has already put the stored secrets back in place of their masks.
        return edited
    if isinstance(stored, TYPED):
        return _parsed(edited, stored)
    if isinstance(stored, list) and isinstance(edited, list):
        return [*map(with_types_of, stored, edited), *edited[len(stored) :]]
    if isinstance(stored, dict) and isinstance(edited, dict):
        keys = {to_text(key)[0]: key for key in stored}
        uniform = len({type(key) for key in stored}) == 1
        typed = {}
        for text, value in edited.items():
            if text in keys:
                typed[keys[text]] = with_types_of(stored[keys[text]], value)
            else:
                typed[_parsed(text, next(iter(stored))) if uniform else text] = value
        return typed
    return edited


def _parsed(text: Any, like: Any) -> Any:
    try:
        return from_text(text, to_text(like)[1])
    except PARSE_ERRORS:
        message = gettext("A value of type %(type)s is stored at this place. Enter a valid one, in quotation marks.")
        raise forms.ValidationError(message % {"type": type(like).__name__}) from None
