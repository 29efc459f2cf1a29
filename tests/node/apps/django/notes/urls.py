"""A visitor signs up, signs in, and then sees what the platform has given the app."""

import os

from django.contrib.auth.decorators import login_required
from django.contrib.auth.forms import UserCreationForm
from django.contrib.auth.models import User
from django.contrib.auth.views import LoginView
from django.http import HttpResponse
from django.urls import path
from django.views.generic import CreateView


@login_required
def home(request):
    lines = [f"{os.environ['SITE_TITLE']} of {request.user.username}"]
    lines += [f"{name}={os.environ.get(name)}" for name in ("DYNO", "WEB_CONCURRENCY", "HEROKU_RELEASE_VERSION")]
    lines += [f"{name}: yes" for name in ("X-Request-Id", "X-Request-Start") if request.headers.get(name)]
    return HttpResponse("\n".join(lines), content_type="text/plain")


def health(_request):
    """Fails until the database is migrated."""
    User.objects.exists()
    return HttpResponse("ok")


urlpatterns = [
    path("", home),
    path("healthz", health),
    path("signup", CreateView.as_view(form_class=UserCreationForm, template_name="form.html", success_url="/login")),
    path("login", LoginView.as_view(template_name="form.html")),
]
