"""The worker."""

import signal
import sys

from django.conf import settings
from django.core.files.base import ContentFile
from django.core.management.base import BaseCommand
from redis import Redis

from ...models import Note


class Command(BaseCommand):
    def handle(self, *args, **options):
        signal.signal(signal.SIGTERM, lambda *_: sys.exit())
        queue = Redis.from_url(settings.REDIS_URL)
        while True:
            if job := queue.blpop("notes", timeout=2):
                note = Note.objects.get(id=int(job[1]))
                note.copy.save("copy.txt", ContentFile(note.upload.read().upper()))
                print("copied", note.id)
