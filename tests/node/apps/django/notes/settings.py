"""Like many apps on Heroku, this one takes itself for a developer's copy unless it finds DYNO."""

import os
import secrets

import dj_database_url

SECRET_KEY = os.environ.get("DJANGO_SECRET_KEY") or secrets.token_hex(32)

if "DYNO" in os.environ:
    ALLOWED_HOSTS = [os.environ["HEROKU_APP_DEFAULT_DOMAIN_NAME"]]
    DATABASES = {"default": dj_database_url.config(ssl_require=True)}
    SECURE_SSL_REDIRECT = SESSION_COOKIE_SECURE = CSRF_COOKIE_SECURE = True
else:
    ALLOWED_HOSTS = ["localhost"]
    DATABASES = {"default": dj_database_url.parse("sqlite:////tmp/notes.sqlite3")}

INSTALLED_APPS = [f"django.contrib.{name}" for name in ("auth", "contenttypes", "sessions")]
MIDDLEWARE = [
    "django.middleware.security.SecurityMiddleware",
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.common.CommonMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
]
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "DIRS": [os.path.dirname(__file__)]}]
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"stderr": {"class": "logging.StreamHandler"}},
    "root": {"handlers": ["stderr"]},
}
ROOT_URLCONF = "notes.urls"
LOGIN_URL = "/login"
LOGIN_REDIRECT_URL = "/"
TIME_ZONE = "UTC"
