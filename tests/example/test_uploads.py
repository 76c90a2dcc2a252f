"""The shop's upload: bad files, the import's page, and who may follow an import."""

from __future__ import annotations

import csv
import io
import re
from datetime import date

import pytest
from demo import jobs
from django.contrib.auth import get_user_model
from django.core.files.uploadedfile import SimpleUploadedFile
from django.core.management import call_command
from django.urls import reverse
from shop import importing, rows, uploads
from shop.models import Export, Order

from django_pgbus.models import Batch, DeadLetter
from django_pgbus.testing import run_enqueued
from tests.support.factories import UserFactory
from tests.support.shop import HEADER

pytestmark = [pytest.mark.django_db, pytest.mark.urls("config.urls")]

ROW = "17,3,2024-06-17,2,9.90\n"


def log_in(client, name, permissions=("add_order", "view_order"), **fields):
    user = UserFactory(username=name, permissions=permissions, **fields)
    client.force_login(user)


def upload(client, content, name="orders.csv", **fields):
    files = {} if content is None else {"file": SimpleUploadedFile(name, content)}
    return client.post(reverse("import-upload"), {"date_order": "day-first", **files, **fields})


def imported(client, content, **options):
    """Upload a file, run its import and return its page."""
    address = upload(client, content, **options).url
    run_enqueued(["imports"], raise_failures=False)
    return client.get(address)


@pytest.fixture(autouse=True)
def _ann(client):
    log_in(client, "ann")


BAD_FILES = {
    "no file": (None, "required"),
    "empty": (b"", "empty"),
    "only a header": (HEADER.encode(), "no_rows"),
    "wrong columns": (b"id,name\n1,x\n", "unreadable"),
    "binary": (bytes(range(256)) * 8, "unreadable"),
    "UTF-32": ((HEADER + ROW).encode("utf-32"), "unreadable"),
    "UTF-16 without a byte order mark": ((HEADER + ROW).encode("utf-16-le"), "unreadable"),
    "Windows-1252": ((HEADER + ROW.replace("9.90", "9.90 €") * 2).encode("cp1252"), "unreadable"),
    "an open quotation mark": ((HEADER + ROW + '"' + ROW).encode(), "unreadable"),
    "too large": (HEADER.encode().ljust(uploads.MAX_MEGABYTES * 2**20 + 1), "size"),
    "too many rows": ((HEADER + "1\n" * (uploads.MAX_ROWS + 1)).encode(), "rows"),
}


@pytest.mark.parametrize("kind", BAD_FILES)
def test_a_bad_file_gets_a_message_and_starts_nothing(client, kind):
    content, code = BAD_FILES[kind]
    response = upload(client, content)
    (error,) = response.context["form"].errors.as_data()["file"]
    assert error.code == code
    assert error.messages[0] in response.text
    assert not Batch.objects.exists()


def test_each_sample_has_new_orders(client, monkeypatch):
    monkeypatch.setattr(uploads, "SAMPLE_ROWS", 2)
    for expected in (2, 4):
        imported(client, client.get(reverse("import-sample")).content)
        assert Order.objects.count() == expected


def test_the_uploader_must_choose_the_order_of_day_and_month(client):
    assert list(upload(client, (HEADER + ROW).encode(), date_order="").context["form"].errors) == ["date_order"]


def test_a_typo_does_not_change_how_other_dates_are_read(client):
    page = imported(client, f"{HEADER}1,3,1/2/2027,2,5\n2,3,13/7/2027,2,5\n".encode(), date_order="month-first")
    assert Order.objects.get().placed_on == date(2027, 1, 2)
    (error,) = page.context["errors"]
    assert "'13/7/2027' is not a month-first date" in error


def test_a_file_that_is_being_imported_leads_to_its_import(client):
    first, second = (upload(client, (HEADER + ROW).encode()).url for _ in range(2))
    assert first == second
    assert Batch.objects.count() == 1


def form_id(client):
    return re.search('name="form_id" value="(.+?)"', client.get(reverse("import-upload")).text)[1]


def test_a_double_click_starts_one_import_even_if_it_finishes_in_between(client):
    form = form_id(client)
    for _ in range(2):
        assert imported(client, (HEADER + ROW).encode(), form_id=form).context["imported"] == 1
    assert Batch.objects.count() == 1
    imported(client, (HEADER + ROW.replace("17,", "18,", 1)).encode(), form_id=form)  # After the browser's Back button.
    assert Order.objects.count() == 2


def test_a_finished_file_imports_nothing_again(client):
    first, second = (imported(client, (HEADER + ROW).encode(), form_id=form_id(client)) for _ in range(2))
    assert "Rows imported: 1" in first.text
    assert "Nothing was imported" in second.text


def test_an_export_right_after_the_import_has_all_its_orders(client, monkeypatch):
    monkeypatch.setattr(uploads, "SAMPLE_ROWS", 3)
    sample = client.get(reverse("import-sample"))
    address = upload(client, sample.content).url
    assert "Finished" not in client.get(address).text
    run_enqueued(["imports"])
    assert "Finished" in client.get(address).text

    client.post(reverse("export-start"))
    run_enqueued(["exports"])
    export = client.get(reverse("export-download", args=[Export.objects.get().pk]))
    exported = [row[: len(rows.COLUMNS)] for row in csv.reader(io.StringIO(export.text))]
    assert exported[1:] == list(csv.reader(io.StringIO(sample.text)))[1:]


def test_a_repeated_order_number_with_other_values_is_listed_with_both_lines(client):
    address = imported(client, (HEADER + ROW + ROW.replace("9.90", "1.00")).encode()).request["PATH_INFO"]
    client.logout()
    client.force_login(get_user_model().objects.get())
    page = client.get(address)
    assert re.search("line 3: order 17 .* line 2", page.text)
    assert page.context["duplicates"] == 0
    assert str(Order.objects.get().amount) == "9.90"


def test_an_invalid_row_is_still_listed_after_a_retry(client):
    before = imported(client, (HEADER + ROW + "18,3,never,2,9.90\n").encode())
    call_command("pgbus", "retry", str(DeadLetter.objects.get().pk), stdout=io.StringIO())
    run_enqueued(["imports"], raise_failures=False)
    after = client.get(before.request["PATH_INFO"])
    assert (after.context["invalid"], after.context["interrupted"]) == (1, 0)
    assert after.context["errors"] == before.context["errors"] != []


def test_purged_rows_are_not_called_invalid(client):
    address = upload(client, (HEADER + ROW).encode()).url
    call_command("pgbus", "purge", "imports", "--yes", stdout=io.StringIO())
    run_enqueued(["imports"])
    page = client.get(address)
    assert (page.context["invalid"], page.context["interrupted"]) == (0, 1)


def test_a_row_that_contradicts_a_saved_order_is_listed_as_invalid(client):
    imported(client, (HEADER + ROW).encode())
    page = imported(client, (HEADER + ROW.replace("9.90", "1.00")).encode())
    assert (page.context["progress"].succeeded, page.context["progress"].failed) == (0, 1)
    (error,) = page.context["errors"]
    assert error.startswith("line 2")


def test_duplicate_and_oversized_rows_are_still_shown_after_a_reload(client, settings):
    settings.PGBUS = {"MAX_PAYLOAD_BYTES": 1000}
    address = upload(client, (HEADER + ROW + ROW + "9" * 2000).encode()).url
    run_enqueued(["imports"], raise_failures=False)
    for page in (client.get(address), client.get(address)):
        assert page.context["duplicates"] == 1
        assert "MAX_PAYLOAD_BYTES" in page.text


def test_text_stays_text(client):
    page = imported(client, f"{HEADER}<b>,3,2024-06-17,2,9.90\n".encode(), name="<i>.csv")
    for tag in ("b", "i"):
        assert f"&lt;{tag}&gt;" in page.text
        assert f"<{tag}>" not in page.text


def test_only_its_owner_can_follow_an_import(client):
    upload(client, (HEADER + ROW).encode())
    addresses = [reverse(name, args=[Batch.objects.get().pk]) for name in ("import", "import-progress")]
    assert [client.get(address).status_code for address in addresses] == [200, 200]
    log_in(client, "bob", is_staff=True, is_superuser=True)
    assert [client.get(address).status_code for address in addresses] == [404, 404]
    client.logout()
    assert [client.get(address).status_code for address in addresses] == [302, 302]


def test_a_batch_that_is_no_upload_has_no_page(client, tmp_path):
    (file := tmp_path / "orders.csv").write_text(HEADER + ROW)
    batch = importing.import_file(file).batch
    for pk in (batch, batch + 1, 10**30):
        assert client.get(reverse("import-progress", args=[pk])).status_code == 404
    assert not jobs.has_uploads()
    upload(client, file.read_bytes())
    assert jobs.has_uploads()


@pytest.mark.parametrize(("permission", "orders"), [("view_order", 200), ("add_order", 403)])
def test_uploading_and_following_orders_need_their_permissions(client, permission, orders):
    log_in(client, "bob", [permission])
    assert upload(client, (HEADER + ROW).encode()).status_code == 403
    assert not Batch.objects.exists()
    assert client.get(reverse("new-orders")).status_code == orders
