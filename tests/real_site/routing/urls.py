from django.db import connection
from django.http import HttpResponse
from django.urls import path
from django_tenants.utils import schema_context

import django_pgbus as pgbus
from django_pgbus import live
from tests.real_site.routing.notes import tasks
from tests.real_site.routing.notes.models import Note


def start(request):
    for task in (tasks.parent, tasks.flaky, tasks.coroutine):
        task.enqueue()
    pgbus.publish("note.requested", {})
    with pgbus.Batch(on_success=tasks.callback):
        tasks.child.enqueue("member")
    stream = pgbus.Stream("created_by_a_tenant", partition_size=1000)
    stream.ensure()
    stream.append_many([{}] * 3500)  # more than the spare partitions take
    return HttpResponse()


def job_events(request):
    return live.job_response(request, 1, "note.html", {"notes": Note.objects})


async def async_job_events(request):
    return job_events(request)


def other_job_events(request):
    with schema_context("globex"):
        return job_events(request)


def progress(request, id):
    return live.job_response(request, id)


async def async_progress(request, id):
    return progress(request, id)


def list_events(request):
    return live.stream_response(request, "notes", lambda entry: connection.schema_name)


urlpatterns = [
    path("start/", start),
    path("job/", job_events),
    path("async/", async_job_events),
    path("other/", other_job_events),
    path("progress/<id>/", progress),
    path("async-progress/<id>/", async_progress),
    path("list/", list_events),
]
