"""An installed app whose modules this process has not imported, as in a web process that has just started."""

import sys

import pytest

from tests.support.ranges import empty_registries


@pytest.fixture
def unimported_streams(tmp_path, monkeypatch, settings):
    """Return the path at which a test writes the app's `streams.py`."""
    (folder := tmp_path / "unimported").mkdir()
    (folder / "__init__.py").touch()
    (folder / "streams.py").touch()
    monkeypatch.syspath_prepend(str(tmp_path))
    settings.INSTALLED_APPS = [*settings.INSTALLED_APPS, "unimported"]
    with empty_registries():
        yield folder / "streams.py"
    for module in ("unimported", "unimported.streams"):
        sys.modules.pop(module, None)
