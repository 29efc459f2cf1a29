"""The rows."""

from django.db import models


class Note(models.Model):
    title = models.TextField()
    upload = models.FileField()
    copy = models.FileField()
