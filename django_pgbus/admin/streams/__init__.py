"""
The admin pages for streams, consumer groups and failed entries.

    pages.py     the ModelAdmin, with the list of streams and the views of all other pages
    detail.py    the page of one stream: its cards, consumer groups, leases, retention and partitions
    failed.py    that page's table of failed entries, and the page of one failed entry
    entries.py   the pages that list the stored entries and show one of them
    labels.py    the status texts and warnings, which the overview and Brokers share
"""
