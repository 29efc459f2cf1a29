"""The API."""

from django.conf import settings
from django.core.files.base import ContentFile
from django.http import JsonResponse
from django.urls import path
from django.views.static import serve
from redis import Redis

from .models import Note


def describe(note):
    copy = f"/api/files/{note.copy.name}" if note.copy else None
    return {"title": note.title, "upload": f"/api/files/{note.upload.name}", "copy": copy}


def notes(request):
    if request.method == "POST":
        note = Note.objects.create(title=request.GET["title"], upload=ContentFile(request.body, "upload.txt"))
        Redis.from_url(settings.REDIS_URL).rpush("notes", note.id)
        return JsonResponse(describe(note), status=201)
    return JsonResponse([describe(note) for note in Note.objects.order_by("id")], safe=False)


urlpatterns = [
    path("api/notes", notes),
    path("api/files/<path:path>", serve, {"document_root": settings.MEDIA_ROOT}),
]
