"""
The overview on the admin's pgbus index page: current statistics and anything that needs attention.

    page.py      puts the template context together
    reading.py   runs the queries, only for the pages that the user may view
    alarms.py    the problems at the top
    cards.py     the cards, each of which shows one number
    tables.py    the summaries of queues, workers, streams and the database
"""

from django_pgbus.admin.overview.page import overview

__all__ = ["overview"]
