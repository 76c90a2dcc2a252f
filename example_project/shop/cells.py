"""Form fields for numbers and dates as spreadsheets save them. A value that has two readings is refused."""

from __future__ import annotations

import re
from datetime import date
from decimal import Decimal
from itertools import chain

from django import forms

CURRENCY_SIGN = re.compile(r"^(-?)[$€£]\s*|\s?[$€£]$")
THOUSANDS_OR_DECIMALS = re.compile(r"[1-9]\d{0,2}[.,]\d{3}")
WITH_THOUSANDS = re.compile(r"-?[1-9]\d{0,2}(?P<mark>[.,'\u2019\s])\d{3}((?P=mark)\d{3})*((?!(?P=mark))[.,]\d+)?")
PADDING_ZEROS = re.compile(r"(\.\d{2,15}?)0+(?=[eE]|$)")
MIDNIGHT = re.compile(r"[ T](0?0:00(:00(\.0+)?)?(Z|\+00(:00)?)?|12:00(:00)?\sAM)$")
EITHER_COULD_BE_THE_MONTH = re.compile(r"0?([1-9]|1[0-2])[./-](?!0?\1\D)0?([1-9]|1[0-2])[./-]")

UNAMBIGUOUS_FORMATS = (
    *("%Y-%m-%d", "%Y/%m/%d", "%Y.%m.%d"),
    *("%d %b %Y", "%d %b %y", "%d-%b-%Y", "%d-%b-%y", "%d %B %Y", "%b %d, %Y", "%B %d, %Y"),
)
DATE_ORDERS = {
    "day-first": ("%d/%m/%Y", "%d/%m/%y", "%d.%m.%Y", "%d.%m.%y", "%d-%m-%Y"),
    "month-first": ("%m/%d/%Y", "%m/%d/%y", "%m.%d.%Y", "%m.%d.%y", "%m-%d-%Y"),
}


class WholeNumberField(forms.IntegerField):
    """A number such as `3` or `3.00`."""

    def to_python(self, value: str) -> int | None:
        return super().to_python(_plain_number(value))


class AmountField(forms.DecimalField):
    """An amount such as `1234.5`, `$1,234.50` or `1.234,50 €`."""

    def to_python(self, value: str) -> Decimal | None:
        return super().to_python(_plain_number(CURRENCY_SIGN.sub(r"\1", value)))


class DayField(forms.DateField):
    """A date. One such as `01/02/2024` needs an `order` from `DATE_ORDERS`."""

    def __init__(self, order: str = "") -> None:
        error = f"is not a {order} date." if order else "is not a date, or is ambiguous without --date-order."
        self.order = order
        ordered_formats = DATE_ORDERS[order] if order else chain(*DATE_ORDERS.values())
        super().__init__(
            input_formats=(*ordered_formats, *UNAMBIGUOUS_FORMATS),
            error_messages={"invalid": f"{error} Write it as YYYY-MM-DD."},
        )

    def to_python(self, value: str) -> date | None:
        if not self.order and EITHER_COULD_BE_THE_MONTH.match(value):
            raise forms.ValidationError(self.error_messages["invalid"])
        return super().to_python(MIDNIGHT.sub("", value) or value)


def _plain_number(text: str) -> str:
    """Return the number with a decimal point and without thousands separators."""
    if THOUSANDS_OR_DECIMALS.fullmatch(text):
        raise forms.ValidationError(
            "is ambiguous: the last three digits can be decimals or not. Write it like 1234 or 1.23."
        )
    if found := WITH_THOUSANDS.fullmatch(text):
        text = text.replace(found["mark"], "")
    return PADDING_ZEROS.sub(r"\1", text.replace(",", "."))
