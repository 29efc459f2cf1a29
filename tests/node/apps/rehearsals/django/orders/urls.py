"""The page reads every column that the model has."""

from django.http import HttpResponse
from django.urls import path

from orders.models import Order


def health(_request):
    Order.objects.first()
    return HttpResponse("ok")


urlpatterns = [path("healthz", health)]
