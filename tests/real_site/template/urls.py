from functools import partial

from celery import chain, chord
from django.conf import settings
from django.db import transaction
from django.http import HttpResponse
from django.urls import path

from tests.real_site.template.tasks import again, fail, record, remind, ship, step, total, wait_for


def order(request, number):
    record("ordered", number)
    transaction.on_commit(partial(ship.delay, number))
    remind.apply_async([number], countdown=1)
    return HttpResponse()


def begin(request):
    """Start the work that outlasts both switches."""
    again.delay(0)
    remind.apply_async(["next year"], countdown=365 * 86400)
    link = step.s("link")
    chain(step.s(0, "link"), wait_for.s("switched"), link.clone(), wait_for.s("back"), link.clone()).delay()
    chord([step.s(0, "part"), wait_for.s(10, "switched"), wait_for.s(100, "back")])(total.s())
    return HttpResponse()


def broken(request):
    fail.delay(settings.STAGE)
    return HttpResponse()


urlpatterns = [path("order/<int:number>/", order), path("begin/", begin), path("broken/", broken)]
