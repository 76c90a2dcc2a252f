"""How the engine finds the modules of features."""

from django.apps import apps

from django_pgbus import features


def test_an_app_that_a_test_case_hides_keeps_its_hooks():
    before = features.modules("hooks")
    features._modules.cache_clear()
    apps.set_available_apps(["django_pgbus"])
    try:
        features.modules("hooks")
    finally:
        apps.unset_available_apps()
    assert features.modules("hooks") == before
    assert "django_pgbus.contrib.celery.hooks" in [module.__name__ for module in before]
