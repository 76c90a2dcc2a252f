from django.db import connection, transaction
from django.http import HttpResponse, JsonResponse
from django.urls import path

from tests.real_site.project.shop import tasks


def features(request):
    return JsonResponse(list(tasks.FEATURES), safe=False)


def start(request, name):
    tasks.FEATURES[name]()
    return HttpResponse()


def broken(request):
    tasks.plain.enqueue("rolled back")
    tasks.celery_record.delay("rolled back")
    raise ValueError("view")


urlpatterns = [
    path("features/", features),
    path("start/<name>/", start),
    path("broken/", broken if connection.settings_dict["ATOMIC_REQUESTS"] else transaction.atomic(broken)),
]
