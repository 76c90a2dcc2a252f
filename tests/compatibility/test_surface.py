import pytest

from tests.compatibility.surface import breaking_changes, current_surface, released_surface


def test_released_surface_is_intact():
    released = released_surface()
    assert released
    changes = breaking_changes(released, current_surface())
    if changes:
        pytest.fail(
            "\n".join(["These changes break programs written for a released version:", *changes]), pytrace=False
        )


@pytest.mark.parametrize(
    ("current", "breaks"),
    [
        pytest.param({"f(a)": {"position=0", "optional"}}, 0, id="unchanged"),
        pytest.param({"f(a)": {"position=0", "optional", "keyword"}, "f(b)": {"optional"}}, 0, id="extended"),
        pytest.param({"f(a)": {"position=0", "optional"}, "g": set(), "g(a)": set()}, 0, id="new function"),
        pytest.param({}, 1, id="parameter removed"),
        pytest.param({"f(a)": {"position=1", "optional"}}, 1, id="parameter moved"),
        pytest.param({"f(a)": {"position=0"}}, 1, id="default removed"),
        pytest.param({"f(a)": {"position=0", "optional"}, "f(b)": set()}, 1, id="new required parameter"),
    ],
)
def test_only_additions_are_compatible(current, breaks):
    released = {"f": set(), "f(a)": {"position=0", "optional"}}
    assert len(breaking_changes(released, {"f": set(), **current})) == breaks
