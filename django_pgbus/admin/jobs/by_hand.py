"""The pages that enqueue a task, run a finished job again, and send a waiting workflow its message."""

from __future__ import annotations

from django.contrib.admin.utils import quote
from django.http import HttpRequest, HttpResponse
from django.urls import URLPattern
from django.views.decorators.debug import sensitive_post_parameters, sensitive_variables

from django_pgbus.actions.enqueue import ENQUEUE
from django_pgbus.actions.rerun import RERUN
from django_pgbus.actions.workflows import SEND
from django_pgbus.admin.common.base import PgbusAdmin, viewing
from django_pgbus.admin.common.objects import action_view
from django_pgbus.admin.jobs.actions import JobActionAdmin
from django_pgbus.conf import get_settings
from django_pgbus.queues.models import Archived, BlockedExecution, Delayed, Message
from django_pgbus.tasks.results import parsed_id


def routes(admin: JobActionAdmin) -> list[URLPattern]:
    """Return the routes that belong to the page of one job table. Error reports show neither arguments nor values."""

    @sensitive_variables()
    @sensitive_post_parameters("args", "kwargs")
    def enqueue(request: HttpRequest) -> HttpResponse:
        query, back = {"allowed": get_settings().ENQUEUEABLE_TASKS}, admin.url("changelist")
        return action_view(admin, request, ENQUEUE, query, back, lambda job: admin.url("change", job["id"]))

    @sensitive_variables()
    @sensitive_post_parameters("value")
    def send(request: HttpRequest, object_id: str) -> HttpResponse:
        return _send_view(admin, request, object_id)

    def rerun(request: HttpRequest, object_id: str) -> HttpResponse:
        query, back = {"job": parsed_id(object_id)}, admin.url("change", quote(object_id))
        return action_view(
            admin, request, RERUN, query, back, lambda job: admin.current_url(request, job["id"]) or back
        )

    if admin.model is Archived:
        return [admin.route(RERUN.name, "<path:object_id>/rerun/", rerun)]
    if admin.model in {Delayed, BlockedExecution}:
        return [admin.route("send", "<path:object_id>/send/", send)]
    return [admin.route("enqueue", "enqueue/", enqueue)] if admin.model is Message else []


@viewing
def _send_view(admin: PgbusAdmin, request: HttpRequest, object_id: str) -> HttpResponse:
    id = parsed_id(object_id)
    # The user may view this table, but perhaps not the one that the job is in.
    here = id is not None and admin.get_queryset(request).filter(pk=id).exists()
    query = {"job": id if here else None, "step": parsed_id(request.GET.get("step", ""))}
    return action_view(admin, request, SEND, query, admin.url("change", quote(object_id)))
