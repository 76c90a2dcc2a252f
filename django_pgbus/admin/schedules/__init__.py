"""
The Schedules page.

    page.py           the ModelAdmin: URLs, permissions and the list
    states.py         the state of a schedule, and the list's filters
    timing_words.py   a cron expression or an interval in words
    outcomes.py       what became of the last slot, and of skipped slots
    detail.py         the page of one schedule
    upcoming.py       what runs in the next 24 hours
    actions.py        pause, resume, run now and delete
    forms.py          the form of a run-time schedule
    editing.py        the views that add and edit
"""
