import pytest

from tests.compatibility import surface
from tests.compatibility.database import ROOT
from tests.compatibility.manual import is_documented, read_manual
from tests.compatibility.surface import RELEASED, STORED, breaking_changes, current_surface, documented, read

ADVICE = (
    "Undo these changes. If users gain from them, give their upgrade step in CHANGELOG.md, and run "
    "`python3 dev.py run -m tests.compatibility.surface`."
)


@pytest.fixture(scope="module")
def current():
    return current_surface()


def test_released_surface_is_intact(current):
    released = read(RELEASED)
    assert released
    assert breaking_changes(released, current) == [], ADVICE


def test_the_names_in_stored_data_are_intact(current):
    stored = read(STORED)
    assert stored
    assert breaking_changes(stored, current) == [], "Stored data refers to these names, so undo these changes."


def test_the_manual_shows_the_whole_snapshot():
    released = read(RELEASED)
    assert sorted(released.keys() - documented(released, read_manual(ROOT)).keys()) == [], ADVICE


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


@pytest.fixture
def record(tmp_path, monkeypatch):
    """Return a function that runs the recorder for a surface, in a checkout with a small manual."""
    pages = {
        "README.md": "Call `cancel()`. The check pgbus.E001 reads TIMEOUT.",
        "docs/guides/jobs.md": "A `Job` has an `id`, and runs in a thread.\n```python\nsend(1, delay=2)\n```",
        "docs/guides/other.md": "A `Batch` has a `token`. `bind` has a `key`.",
        "docs/architecture/index.md": "`Job.lease`, pgbus.E002",
        "docs/changelog.md": "`Job.lease`",
        "released.txt": "python django_pgbus.Job: class\npython django_pgbus.Job.gone: attribute\n",
        "stored.txt": "stored-exception django_pgbus.Job\n",
    }
    for path, text in pages.items():
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_text(text)
    monkeypatch.setattr(surface, "ROOT", tmp_path)
    monkeypatch.setattr(surface, "RELEASED", tmp_path / "released.txt")
    monkeypatch.setattr(surface, "STORED", tmp_path / "stored.txt")

    def record(current):
        monkeypatch.setattr(surface, "current_surface", lambda: current)
        surface.main()

    return record


def test_the_recorder_writes_only_documented_names_and_prints_the_breaks(record, capsys):
    public = {
        "python django_pgbus.Job": {"class", "in-__all__"},
        "python django_pgbus.Job.id": {"attribute"},
        "python django_pgbus.Job.__enter__": {"sync"},
        "python django_pgbus.send": {"sync"},
        "python django_pgbus.send(value)": {"position=0"},
        "python django_pgbus.send(delay)": {"optional"},
        "python django_pgbus.send().result.id": {"attribute"},
        "python django_pgbus.cancel": {"sync"},
        "check pgbus.E001": set(),
        "setting TIMEOUT": set(),
    }
    stored = {"stored-exception django_pgbus.Job": set(), "stored-exception django_pgbus.exceptions.Unnamed": set()}
    left_out = {
        "python django_pgbus.Job.thread": {"attribute"},  # only in prose
        "python django_pgbus.Job.token": {"attribute"},  # only on the page of another class
        "python django_pgbus.Job.lease": {"attribute"},  # only outside the manual
        "python django_pgbus.Job.bind": {"sync"},
        "python django_pgbus.Job.bind().result.key": {"attribute"},  # belongs to an undocumented method
        "python django_pgbus.send(internal)": {"optional"},
        "python django_pgbus.helper": {"sync"},
        "python django_pgbus.helper(value)": {"position=0"},
        "check pgbus.E002": set(),
        "index pgbus_archive_pkey": {"on=pgbus_archive"},
    }

    record(public | stored | left_out)

    assert (read(surface.RELEASED), read(surface.STORED)) == (public, stored)
    [printed] = capsys.readouterr().out.splitlines()
    assert "Job.gone" in printed


def test_the_recorder_refuses_to_drop_a_name_of_stored_data(record):
    before = read(surface.RELEASED), read(surface.STORED)
    with pytest.raises(SystemExit, match="stored-exception"):
        record({"setting TIMEOUT": set()})
    assert (read(surface.RELEASED), read(surface.STORED)) == before


def test_the_manual_documents_the_fields_of_a_delivery_that_receivers_may_read():
    manual, delivery = read_manual(ROOT), "python django_pgbus.Delivery"
    for field in ("id", "task", "backend", "queue", "priority", "attempts", "enqueued_at", "batch", "event", "topic"):
        assert is_documented(f"{delivery}.{field}", manual)
    assert not is_documented(f"{delivery}.rate_token", manual)
