"""
Connect several pgbus databases through a message broker.

Within one database, django-pgbus needs no broker. This has nothing to do with Celery's broker, which `contrib/` replaces.

A relay publishes a stream to the broker. An inbox reads from the broker, and stores each message's id in the transaction
that enqueues, publishes or appends it. `config` reads the settings, and `transports` talks to the broker.
"""
