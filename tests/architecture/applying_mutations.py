"""A pytest plugin for `--collect-only`. It applies and undoes each mutation, and names those that it cannot apply."""

import pytest

APPLIED = "Mutations applied: "


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    from tests.support import mutations  # It needs Django's settings.

    mutations.install_function = lambda sql: None
    mutated = [item for item in items if item.get_closest_marker("mutation") and "break_it" in item.fixturenames]
    stale = [f"{item.nodeid}: {error!r}" for item in mutated if (error := error_of(item.callspec.params["break_it"]))]
    if stale:
        raise pytest.UsageError(*stale)
    print(APPLIED, len(mutated))
    items.clear()


def error_of(break_it):
    with pytest.MonkeyPatch.context() as monkeypatch:
        try:
            break_it(monkeypatch)
        except Exception as error:
            return error
    return None
