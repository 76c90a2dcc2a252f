"""The stand-in model that gives the Errors page its URL and its place in the admin's sidebar."""

from __future__ import annotations

from django.apps import apps as installed_apps
from django.apps.registry import Apps
from django.db import models
from django.utils.translation import gettext_lazy as _


class Error(models.Model):  # noqa: DJ008  (it has no instances)
    """The admin lists only models, but error groups have no table."""

    id = models.BigIntegerField(primary_key=True)

    class Meta:
        # Register the model in a new, empty registry instead of the project's. `migrate` then never sees it, and creates
        # no migration, content type or permission for it.
        apps = Apps()
        app_label = "pgbus"
        managed = False
        default_permissions = ()
        verbose_name = _("error")
        verbose_name_plural = _("errors")


# Templates and themes read the app's name from `_meta.app_config`, which the empty registry lacks. Pointing the finished
# class at the project's registry gives it that, without registering it there.
Error._meta.apps = installed_apps
