"""
Send the progress of jobs and the entries of streams to a browser, as server-sent events.

This folder only reads and sends. `runtime/progress/` and `streams/` store the data.

    def export_events(request, pk):
        export = get_object_or_404(Export, pk=pk, owner=request.user)
        return live.job_response(request, export.job_id)

The package has no URLs, because only the project's view knows who may see what. `jobs.py` and `streams.py` decide what a
client is sent, `responses.py` sends it, and `hub.py` shares the database connections among the clients of an ASGI process.
`positions.py` reads a stream in order.
"""

from django_pgbus.live.jobs import job_response
from django_pgbus.live.positions import aposition, position
from django_pgbus.live.rendering import EventStreamRenderer
from django_pgbus.live.streams import stream_response

__all__ = ["EventStreamRenderer", "aposition", "job_response", "position", "stream_response"]
