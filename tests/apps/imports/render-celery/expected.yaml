# Generated from render.yaml.
name: reports
create: true

build:
  strategy: buildpacks

bindings:
  - {kind: Postgres, name: reports-db}
  - {kind: Redis, name: queue, prefix: CELERY_BROKER}

processes:
  web:
    command: gunicorn reports.wsgi --bind 0.0.0.0:$PORT
    healthCheck:
      path: /healthz
    replicas: 2
  release:
    command: python manage.py migrate
  tasks:
    command: celery --app reports worker --concurrency 4
    stopTimeout: 5m
  nightly:
    command: python manage.py clearsessions
    schedule: "30 2 * * *"
    timeout: 12h

env:
  TIME_ZONE: Europe/Berlin
  WEB_CONCURRENCY: "4"

config:
  SECRET_KEY:
    generate: true
