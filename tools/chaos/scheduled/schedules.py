"""Each version of the rolling deploy lacks one of these schedules, which must catch up when it is declared again."""

from __future__ import annotations

from typing import Any

from django_pgbus import recurring
from tools.chaos.tasks import VERSION, scheduled


def declare(name: str, **options: Any) -> None:
    recurring(name=name, args=[name, 0.01], **options)(scheduled)


declare("code-all", every=1, missed="all", max_missed=1000)
declare("code-latest", every=1)
declare("code-cron", cron="* * * * *", missed="all")
if VERSION != "after":
    declare("code-old", every=2, missed="all")
if VERSION != "before":
    declare("code-new", every=2, missed="all")
