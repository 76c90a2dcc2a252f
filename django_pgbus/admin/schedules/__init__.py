"""
The Schedules page.

    page.py      the ModelAdmin: the list, the page of one schedule, and the views that add and edit
    states.py    the state of a schedule, the list's filters, and what became of its last run
    timing.py    a cron expression or an interval in words, and its next runs
    actions.py   pause, resume, run now and delete
    forms.py     the form for a schedule that is not declared in code
"""
