"""Each update starts with the view's language and time zone."""

from django.utils import timezone, translation

from django_pgbus.live.rendering import ViewContext


def active():
    return translation.get_language(), timezone.get_current_timezone_name()


def test_an_update_does_not_inherit_what_an_earlier_one_activated():
    with translation.override("de"), timezone.override("Asia/Tokyo"):
        view = ViewContext()
    assert view.run(active) == view.run(active) == ("de", "Asia/Tokyo")
    view.run(translation.activate, "fr")
    view.run(timezone.activate, "Europe/Paris")
    assert view.run(active) == view.run(active) == ("de", "Asia/Tokyo")
