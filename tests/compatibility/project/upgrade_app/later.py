from importlib import import_module

from django.conf import settings


def scenarios():
    """Return the `scenario` modules of the installed apps that cover releases after 0.1.0."""
    return [import_module(f"{app}.scenario") for app in settings.INSTALLED_APPS if app.startswith("app_")]
