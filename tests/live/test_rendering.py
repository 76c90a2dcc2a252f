"""Updates are rendered as their view would render them. tests/real_site/test_routing.py covers django-tenants."""

from contextlib import aclosing
from contextvars import ContextVar

import pytest
from asgiref.local import Local
from asgiref.sync import async_to_sync, sync_to_async
from django.contrib.auth.models import User
from django.template.loader import render_to_string
from django.test import AsyncRequestFactory, RequestFactory
from django.utils import timezone, translation
from rest_framework.decorators import api_view, permission_classes, renderer_classes
from rest_framework.permissions import IsAuthenticated
from rest_framework.test import force_authenticate

from django_pgbus import Stream, live
from tests.live.reading import Browser
from tests.support.queueing import COMMITTED
from tests.support.ranges import empty_registries

pytestmark = COMMITTED

shop, local = ContextVar("shop", default=""), Local()
CONTEXT = {"shop": shop, "local": local}
TEMPLATE = '{% load tz %}{% get_current_timezone as zone %}{{ _("Yes") }} {{ zone }} {{ shop.get }} {{ local.user }}'
EXPECTED = "Ja Asia/Tokyo acme ada"


@pytest.fixture(params=["job", "stream"])
def view(request, settings):
    options = {"loaders": [("django.template.loaders.locmem.Loader", {"row.html": TEMPLATE})]}
    settings.TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "OPTIONS": options}]
    is_job = request.param == "job"

    def events(request):
        token, local.user = shop.set("acme"), "ada"
        try:
            with translation.override("de"), timezone.override("Asia/Tokyo"):
                if is_job:
                    return live.job_response(request, 10**12, "row.html", CONTEXT)
                return live.stream_response(request, "orders", lambda entry: render_to_string("row.html", CONTEXT))
        finally:
            shop.reset(token)
            del local.user

    with empty_registries():
        if not is_job:
            (orders := Stream("orders")).ensure()
            orders.append(1)
        yield events


def first_update(view, request, *, is_async=False):
    async def in_loop(request):
        return view(request)

    async def under_asgi():
        response = await (in_loop if is_async else sync_to_async(view))(request)
        async with aclosing(aiter(response)) as chunks:
            while b"data:" not in (chunk := await anext(chunks)):
                pass
        return chunk

    if hasattr(request, "scope"):
        body = async_to_sync(under_asgi)()
    else:
        body = b"".join((async_to_sync(in_loop) if is_async else view)(request))
    return Browser(None).parse(body)[0].data


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("factory", [RequestFactory, AsyncRequestFactory])
def test_an_update_has_the_context_of_its_view_and_leaves_none_behind(view, factory, is_async):
    before = render_to_string("row.html", CONTEXT)
    assert first_update(view, factory().get("/?after=0"), is_async=is_async) == EXPECTED
    assert render_to_string("row.html", CONTEXT) == before


@pytest.mark.parametrize("factory", [RequestFactory, AsyncRequestFactory])
def test_a_view_of_rest_framework_answers_an_event_source(view, factory):
    view = api_view()(renderer_classes([live.EventStreamRenderer])(permission_classes([IsAuthenticated])(view)))
    request = factory().get("/?after=0", headers={"Accept": "text/event-stream"})
    assert view(request).render().status_code == 403
    force_authenticate(request, User())
    assert first_update(view, request) == EXPECTED
