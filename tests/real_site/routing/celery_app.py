"""A Celery task that reports the schema that it runs in, and the coroutines that send it."""

from asgiref.sync import async_to_sync, sync_to_async
from celery import Celery
from django.http import HttpResponse
from django.urls import path
from django_tenants.utils import tenant_context

from django_pgbus import task
from tests.real_site.routing.notes.tasks import schema

app = Celery("routing", broker="pgbus://")


@task
def reported(text):
    return text


@app.task
def located(sender):
    reported.enqueue(f"{sender} in {schema()}")  # The app has no result backend.


async def send(sender):
    located.delay(sender)


@task
async def async_job():
    await send("async job")


@task(max_attempts=1)
def job_with_own_loop():
    async_to_sync(send)("own loop")


async def view(request, way):
    if way == "thread":
        await sync_to_async(located.delay)(way)
    elif way == "selected":
        with tenant_context(request.tenant):
            located.delay(way)
    else:
        located.delay(way)
    return HttpResponse()


urlpatterns = [path("<way>/", view)]
