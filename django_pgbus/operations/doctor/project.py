"""The checks of `pgbus_doctor` for the project's settings and database routers. They need no database connection."""

from __future__ import annotations

from collections import defaultdict
from importlib.util import find_spec
from typing import Final

from django.apps import apps
from django.conf import settings
from django.core import checks
from django.core.checks import CheckMessage
from django.db import connections, router

from django_pgbus.conf import database, get_settings
from django_pgbus.runtime.plugins.findings import Finding, Findings, Grade
from django_pgbus.schedules import registry
from django_pgbus.utils.reprs import first_few

# System check warnings that the doctor reports as failures. They are only warnings so that `migrate` can run, but jobs
# do not run with missing migrations (W010) or from a tenant's own tables (W025).
FAILING_WARNINGS: Final = {"pgbus.W010", "pgbus.W025"}
APP_LABEL: Final = "pgbus"
MAX_MODELS_LISTED: Final = 5


def configuration() -> Findings:
    """Run Django's system checks for pgbus settings, database aliases and tasks."""
    # Import the modules that declare schedules, because the system checks see only those that have been imported.
    registry.autodiscover(send_signal=False)
    yield from from_system_checks("configuration", checks.run_checks(), "the system checks found no issues")


def from_system_checks(subject: str, messages: list[CheckMessage], ok_text: str) -> Findings:
    """Turn the system checks' messages into findings, leaving out those of other apps and the silenced ones."""
    pgbus_messages = [message for message in messages if _is_from_pgbus(message) and not message.is_silenced()]
    for message in pgbus_messages:
        text = f"{message.msg} ({message.id})"
        yield Finding(_grade_of(message), subject, text, str(message.hint or ""), where=str(message.id))
    if not pgbus_messages:
        yield Finding(Grade.OK, subject, ok_text)


def _is_from_pgbus(message: CheckMessage) -> bool:
    return (message.id or "").startswith("pgbus.")


def _grade_of(message: CheckMessage) -> Grade:
    if message.is_serious() or message.id in FAILING_WARNINGS:
        return Grade.FAIL
    return Grade.WARN if message.level >= checks.WARNING else Grade.OK


def driver() -> Findings:
    """
    Warn if the project may have been written for psycopg2.

    `celery-check` gives the same warning as pgbus.W037, so silencing that id silences this finding too.
    """
    if find_spec("psycopg2") and "pgbus.W037" not in settings.SILENCED_SYSTEM_CHECKS:
        yield Finding(
            Grade.WARN,
            "driver",
            "psycopg2 is installed, but pgbus needs psycopg 3, which Django now uses for the whole site",
            "Port code that needs psycopg2 on Django's connections, such as `IN %s` with a tuple or copy_expert(). Then "
            "uninstall psycopg2, or add 'pgbus.W037' to SILENCED_SYSTEM_CHECKS.",
        )


def patches() -> Findings:
    """List the groups of pgbus's runtime patches that the project has disabled. This is information, not a warning."""
    if groups := get_settings().DISABLED_PATCHES:
        yield Finding(Grade.OK, "patches", f"PGBUS['DISABLED_PATCHES'] disables these groups: {', '.join(groups)}")


def routing() -> Findings:
    """Check that all pgbus models are read and written on one database alias, also in tests."""
    findings = [*_misrouted_models(), *_second_test_database()]
    yield from findings
    if not findings:
        yield Finding(Grade.OK, "routing", f"all models are read and written on alias {database()!r}")


def _misrouted_models() -> Findings:
    alias = database()
    # Compare the other models with Message, whose routing the system checks already verify. Reads may go to any
    # replica, because pgbus names its alias in each of its own queries.
    accepted_aliases = {alias, router.db_for_write(apps.get_model(APP_LABEL, "Message"))}
    models_by_wrong_alias: defaultdict[str, list[str]] = defaultdict(list)
    for model in apps.get_app_config(APP_LABEL).get_models():
        write_alias = router.db_for_write(model)
        if write_alias not in accepted_aliases:
            models_by_wrong_alias[write_alias].append(model._meta.object_name or "")

    for wrong_alias, models in sorted(models_by_wrong_alias.items()):
        yield Finding(
            Grade.FAIL,
            "routing",
            f"{first_few(models, MAX_MODELS_LISTED)} are written on {wrong_alias!r}, the others on {alias!r}",
            "Set PGBUS['DATABASE'] and put 'django_pgbus.routers.PgbusRouter' first in DATABASE_ROUTERS. All pgbus "
            "tables must be in one database.",
            where=models[0],
        )


def _second_test_database() -> Findings:
    """
    Warn if Django would create a separate test database for the LISTEN_DATABASE alias.

    PostgreSQL delivers notifications only within one database, so a worker listening there would receive none.
    """
    alias = database()
    listen_alias = get_settings().LISTEN_DATABASE
    if listen_alias is None or listen_alias == alias or listen_alias not in settings.DATABASES:
        return

    # Django gives two aliases one test database if one mirrors the other, or if their signatures are equal.
    is_mirror = settings.DATABASES[listen_alias].get("TEST", {}).get("MIRROR") == alias
    signature = connections[alias].creation.test_db_signature()
    listen_signature = connections[listen_alias].creation.test_db_signature()
    if not is_mirror and listen_signature != signature:
        yield Finding(
            Grade.WARN,
            "routing",
            f"in tests Django creates a second database for alias {listen_alias!r}, which receives no notifications",
            f"Set DATABASES[{listen_alias!r}]['TEST'] = {{'MIRROR': {alias!r}}}.",
            where=listen_alias,
        )
