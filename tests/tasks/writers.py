"""Run a test with each JSON writer."""

from __future__ import annotations

import pytest

from django_pgbus.storage.formats import payload


@pytest.fixture(params=["orjson", "json"])
def writer(request, monkeypatch):
    """Both ways to write: with orjson and without."""
    if request.param == "json":
        monkeypatch.setattr(payload, "orjson", None)
    elif payload.orjson is None:
        pytest.skip("orjson is not installed")
    return request.param
