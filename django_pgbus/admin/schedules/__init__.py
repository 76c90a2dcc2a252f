"""
The Schedules page.

    page.py           the ModelAdmin: URLs, permissions and the list
    states.py         the state of a schedule, and the list's filters
    timing_words.py   a cron expression or an interval in words
    outcomes.py       what became of the last scheduled run, and of skipped runs
    detail.py         the page of one schedule
    upcoming.py       what runs in the next 24 hours
    actions.py        pause, resume, run now and delete
    forms.py          the form for a schedule that is not declared in code
    editing.py        the views that add and edit
"""
