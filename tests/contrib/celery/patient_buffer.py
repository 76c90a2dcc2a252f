"""A worker that imports this module fills and keeps its buffers, however slow its jobs or the machine are."""

from django_pgbus.worker.pools import prefetch

prefetch.BUFFER_SECONDS = prefetch.BUFFER_STALE_SECONDS = 3600.0
