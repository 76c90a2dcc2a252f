"""URLs for the front page, the imports, the exports, the admin and the monitoring endpoints."""

from django.contrib import admin
from django.contrib.auth.views import LoginView
from django.urls import include, path
from shop import export_views, import_views
from shop.views import front

urlpatterns = [
    path("", front, name="front"),
    path("login/", LoginView.as_view(template_name="shop/login.html", next_page="front"), name="login"),
    path("imports/", import_views.upload, name="import-upload"),
    path("imports/sample/", import_views.sample, name="import-sample"),
    path("imports/<int:pk>/", import_views.detail, name="import"),
    path("events/imports/<int:pk>/", import_views.progress, name="import-progress"),
    path("events/exports/<uuid:pk>/", export_views.progress, name="export-progress"),
    path("events/orders/", import_views.new_orders, name="new-orders"),
    path("exports/", export_views.index, name="exports"),
    path("exports/start/", export_views.start, name="export-start"),
    path("exports/<uuid:pk>/", export_views.detail, name="export"),
    path("exports/<uuid:pk>/cancel/", export_views.stop, name="export-cancel"),
    path("exports/<uuid:pk>/download/", export_views.download, name="export-download"),
    path("admin/", admin.site.urls),
    path("pgbus/", include("django_pgbus.observability.urls")),
]
