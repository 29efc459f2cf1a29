"""Django's settings."""

import os

import dj_database_url

ALLOWED_HOSTS = ["*"]
DATABASES = {"default": dj_database_url.config()}
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
INSTALLED_APPS = ["notes"]
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"console": {"class": "logging.StreamHandler"}},
    "root": {"handlers": ["console"]},
}
MEDIA_ROOT = os.environ["MEDIA_ROOT"]
REDIS_URL = os.environ["REDIS_URL"]
ROOT_URLCONF = "notes.urls"
TIME_ZONE = "UTC"
