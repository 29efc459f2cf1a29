# Generated from app.json.
name: app-json-django
create: true
compatibility: heroku

bindings:
  - {kind: Postgres, name: db}

processes:
  release:
    command: python manage.py migrate --no-input

env:
  DJANGO_SETTINGS_MODULE: polls.settings

config:
  DJANGO_SECRET_KEY:
    generate: true
    description: Signs sessions and forms.
