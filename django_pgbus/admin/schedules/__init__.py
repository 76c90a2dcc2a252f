"""
The Schedules page. Its actions (pause, resume, run now and delete) are in `django_pgbus/operations/actions/schedules.py`.

    page.py       the ModelAdmin: the list, and the views that add and edit
    detail.py     the page of one schedule
    upcoming.py   the next runs of one schedule, and the page of the next 24 hours
    states.py     the state of a schedule, the list's filters, and what became of its last run
    timing.py     a cron expression or an interval in words
    forms.py      the form for a schedule that is not declared in code
"""
