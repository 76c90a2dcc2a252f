"""
A Django site that runs one workload alone, and beside the libraries that real sites use (its "neighbours").

Alone, Celery's tasks run in children and the others in threads. Beside the neighbours, all run in threads once, and once in
the process pool, where some also crash their child.

    project/               the site: a web process, `runworker`, and the settings of each neighbour
    project/shop/tasks.py  the workload
    routing/               a small project for test_routing.py: django-tenants and other database backends
    collector.py           the loopback servers that the neighbours report to
    harness.py             runs the site on a new database and returns what happened

Run it with `PGBUS_SITE=1 python3 dev.py test -n 0 -m processes tests/real_site`. The variable installs the dependency group
`site`. Without that group the tests skip, unless the variable is set. `python3 dev.py test --all tests/real_site` also runs
each neighbour alone. To test another copy of the package, set PGBUS_SITE_PACKAGE to the folder that contains its
`django_pgbus`.

To add a feature, write its tasks in `project/shop/tasks.py`, and let them call `record()`. Decorate a function that
enqueues them with `@feature`; a view calls it. List what it must record, and which failures Sentry must get, in
`expected.py`.

To add a neighbour, add it to the group `site` and to `harness.NEIGHBOURS`, and set it up as its quick start says. Point all
its endpoints at the collector, and turn off its detection of cloud providers.
"""
