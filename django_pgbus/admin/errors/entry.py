"""The stand-in model that gives the Errors page its URL and its place in the admin's sidebar."""

from __future__ import annotations

from django.apps import apps as installed_apps
from django.apps.registry import Apps
from django.db import models
from django.utils.translation import gettext_lazy as _


class Error(models.Model):  # noqa: DJ008  (it has no instances)
    """
    The admin lists only models, but error groups have no table.

    This model is defined in a registry of its own, so it needs no migration, content type or permission.
    """

    id = models.BigIntegerField(primary_key=True)

    class Meta:
        apps = Apps()
        app_label = "pgbus"
        managed = False
        default_permissions = ()
        verbose_name = _("error")
        verbose_name_plural = _("errors")


Error._meta.apps = installed_apps  # Templates and themes read the app's name from `_meta.app_config`.
