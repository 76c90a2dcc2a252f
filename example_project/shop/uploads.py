"""Check and import an uploaded order file, and make up a sample to upload."""

from __future__ import annotations

import hashlib
import random
import tempfile
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from decimal import Decimal
from pathlib import Path
from typing import Final

from django import forms
from django.core.files.uploadedfile import UploadedFile
from django.db.models import Max
from django.utils import timezone

from django_pgbus import JobNotUnique
from django_pgbus.models import Batch
from shop import rows
from shop.importing import import_file
from shop.models import Order
from shop.spreadsheet import UnreadableFileError

# The request enqueues the whole file, so these limits keep it short.
MAX_MEGABYTES: Final = 1
MAX_ROWS: Final = 10_000
TOO_LARGE: Final = "Split it, or import it with manage.py import_orders."
SAMPLE_ROWS: Final = 300


class UploadForm(forms.Form):
    """Checks the file as a whole. Each row is validated later, by its own job."""

    file = forms.FileField(
        label="Order file",
        help_text=f"A CSV file in UTF-8 of at most {MAX_MEGABYTES} MB and {MAX_ROWS:,} rows, "
        f"with the columns {', '.join(rows.COLUMNS)}.",
        error_messages={"required": "Choose a file to upload."},
    )
    date_order = forms.ChoiceField(
        label="Order of day and month",
        choices={"day-first": "Day first: 31/12/2024", "month-first": "Month first: 12/31/2024"},
        widget=forms.RadioSelect,
        help_text="For dates like 2024-12-31, choose either.",
        error_messages={"required": "Choose whether the day or the month comes first."},
    )
    form_id = forms.UUIDField(initial=uuid.uuid4, required=False, widget=forms.HiddenInput)

    def clean_file(self) -> UploadedFile:
        file = self.cleaned_data["file"]
        if file.size > MAX_MEGABYTES * 2**20:
            raise forms.ValidationError(f"The file is larger than {MAX_MEGABYTES} MB. {TOO_LARGE}", code="size")
        try:
            with _on_disk(file) as path:
                count = len(rows.read(path))
        except UnreadableFileError as error:
            raise forms.ValidationError(str(error), code="unreadable") from None
        if count > MAX_ROWS:
            raise forms.ValidationError(f"The file has more than {MAX_ROWS:,} rows. {TOO_LARGE}", code="rows")
        if not count:
            raise forms.ValidationError("The file has a header, but no orders below it.", code="no_rows")
        return file

    def start_import(self, *, owner: int) -> int:
        """Enqueue the rows of the valid file, and return the batch's id. A double click gets the first click's batch."""
        file, date_order, form_id = (self.cleaned_data[name] for name in ("file", "date_order", "form_id"))
        with _on_disk(file) as path:
            key = f"upload-{owner}-{date_order}-{hashlib.sha256(path.read_bytes()).hexdigest()}"
            # A small import can finish, and free its key, between the two clicks.
            if form_id and (first := Batch.objects.filter(key=key, properties__contains=form_id.hex).first()):
                return first.pk
            properties = {"owner": owner, "form": form_id and form_id.hex}
            try:
                return import_file(path, date_order=date_order, name=file.name, key=key, properties=properties).batch
            except JobNotUnique as error:
                return int(error.holder)


def sample() -> str:
    """Return an order file with unused order numbers, because an order that exists is not saved again."""
    last = max(Order.objects.aggregate(last=Max("pk", default=0))["last"], 10_000)  # Above the demo's own file.
    day = timezone.localdate()
    lines = [",".join(rows.COLUMNS)]
    for number in range(last + 1, last + 1 + SAMPLE_ROWS):
        customer, quantity = random.randint(1, 49), random.randint(1, 4)
        amount = quantity * (random.randint(9, 25) - Decimal("0.01"))
        lines.append(f"{number},{customer},{day},{quantity},{amount}")
    return "\n".join(lines) + "\n"


@contextmanager
def _on_disk(file: UploadedFile) -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "upload"
        path.write_bytes(b"".join(file.chunks()))
        yield path
