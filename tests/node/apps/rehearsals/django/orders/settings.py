"""An app with one table."""

import dj_database_url

SECRET_KEY = "nothing is signed"
ALLOWED_HOSTS = ["*"]
DATABASES = {"default": dj_database_url.config()}
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
INSTALLED_APPS = ["orders"]
ROOT_URLCONF = "orders.urls"
TIME_ZONE = "UTC"
