"""The pages that enqueue a task, run a finished job again, and send a waiting workflow its message."""

from __future__ import annotations

from django.contrib.admin.utils import quote
from django.http import HttpRequest, HttpResponse
from django.utils.decorators import method_decorator
from django.views.decorators.debug import sensitive_post_parameters, sensitive_variables

from django_pgbus.actions.enqueue import ENQUEUE
from django_pgbus.actions.rerun import RERUN
from django_pgbus.actions.workflows import SEND
from django_pgbus.admin.common.base import viewing
from django_pgbus.admin.common.objects import action_view
from django_pgbus.admin.jobs.actions import JobActionAdmin
from django_pgbus.conf import get_settings
from django_pgbus.tasks.results import parsed_id


class ByHandAdmin(JobActionAdmin):
    """The views that `JobsEntry.by_hand` gives a route. Error reports show neither arguments nor values."""

    @sensitive_variables()
    @method_decorator(sensitive_post_parameters("args", "kwargs"))
    def enqueue_view(self, request: HttpRequest) -> HttpResponse:
        """Show or submit the form that enqueues a task."""
        query, back = {"allowed": get_settings().ENQUEUEABLE_TASKS}, self.url("changelist")
        return action_view(self, request, ENQUEUE, query, back, lambda job: self.url("change", job["id"]))

    @sensitive_variables()
    @method_decorator(sensitive_post_parameters("value"))
    @viewing
    def send_view(self, request: HttpRequest, object_id: str) -> HttpResponse:
        """Show or submit the form that sends a waiting workflow its message."""
        id = parsed_id(object_id)
        # The user may view this table, but perhaps not the one that the job is in.
        here = id is not None and self.get_queryset(request).filter(pk=id).exists()
        query = {"job": id if here else None, "step": parsed_id(request.GET.get("step", ""))}
        return action_view(self, request, SEND, query, self.url("change", quote(object_id)))

    def rerun_view(self, request: HttpRequest, object_id: str) -> HttpResponse:
        """Confirm or carry out another run of a finished job."""
        query, back = {"job": parsed_id(object_id)}, self.url("change", quote(object_id))
        return action_view(self, request, RERUN, query, back, lambda job: self.current_url(request, job["id"]) or back)
