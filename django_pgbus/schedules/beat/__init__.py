"""
Import schedules from Celery beat, for the `pgbus_import_beat` command. Nothing here imports Celery.

Workers that fire a `beat_schedule` themselves use the same translation of timings.

    entries.py            what both sources produce
    celery_settings.py    the settings that affect the entries
    sources.py            reads a `beat_schedule` dict or the tables of django-celery-beat
    plan.py               decides what to do with each entry, does it, and describes it
"""
