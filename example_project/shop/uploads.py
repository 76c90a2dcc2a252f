"""Check and import an uploaded order file, and make up a sample to upload."""

from __future__ import annotations

import itertools
import random
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import date, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Final

from django import forms
from django.core.files.uploadedfile import UploadedFile
from django.db.models import Max
from django.utils import timezone

from shop import cells, rows
from shop.importing import Imported, import_file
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

    def clean_file(self) -> UploadedFile:
        file = self.cleaned_data["file"]
        if file.size > MAX_MEGABYTES * 2**20:
            raise forms.ValidationError(f"The file is larger than {MAX_MEGABYTES} MB. {TOO_LARGE}", code="size")
        try:
            with _on_disk(file) as path:
                count = sum(1 for _ in itertools.islice(rows.read(path), MAX_ROWS + 1))
        except UnreadableFileError as error:
            raise forms.ValidationError(str(error), code="unreadable") from None
        if count > MAX_ROWS:
            raise forms.ValidationError(f"The file has more than {MAX_ROWS:,} rows. {TOO_LARGE}", code="rows")
        if not count:
            raise forms.ValidationError("The file has a header, but no orders below it.", code="no_rows")
        return file

    def start_import(self, *, owner: int) -> Imported:
        """Enqueue the rows of the valid file."""
        file = self.cleaned_data["file"]
        with _on_disk(file) as path:
            return import_file(path, name=file.name, owner=owner)


def sample() -> str:
    """Return an order file with unused order numbers, because an order that exists is not saved again."""
    last = max(Order.objects.aggregate(last=Max("pk", default=0))["last"], 10_000)  # Above the demo's own file.
    day = _latest_unambiguous_day()
    lines = [",".join(rows.COLUMNS)]
    for number in range(last + 1, last + 1 + SAMPLE_ROWS):
        customer, quantity = random.randint(1, 49), random.randint(1, 4)
        amount = quantity * (random.randint(9, 25) - Decimal("0.01"))
        lines.append(f"{number},{customer},{day},{quantity},{amount}")
    return "\n".join(lines) + "\n"


def _latest_unambiguous_day() -> date:
    """Return a day that keeps its meaning when a spreadsheet saves it in a local format."""
    day = timezone.localdate()
    while len(set(cells.date_readings(f"{day:%d-%m-%y}").values())) > 1:  # This format has the most readings.
        day -= timedelta(days=1)
    return day


@contextmanager
def _on_disk(file: UploadedFile) -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "upload"
        path.write_bytes(b"".join(file.chunks()))
        yield path
