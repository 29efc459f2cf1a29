# Generated from docker-compose.yml.
name: compose-django
create: true

build:
  dockerfile: docker/Dockerfile
  env:
    PYTHON_VERSION: "3.10"
  target: production

bindings:
  - {kind: Postgres, name: db}
  - {kind: Redis, name: redis}

volumes:
  media:
    size: 1Gi

processes:
  web:
    volumes:
      - {name: media, path: /app/media}
    command: gunicorn library.wsgi --bind 0.0.0.0:8000
    port: 8000
    healthCheck:
      path: /healthz
      interval: 30s
      timeout: 3s
  worker:
    command: celery -A library worker
    replicas: 2
    memory: 768Mi
    stopTimeout: 2m
  release:
    command: python manage.py migrate && python manage.py createcachetable

env:
  DJANGO_SETTINGS_MODULE: library.settings
  LOG_LEVEL: info

config:
  DJANGO_SECRET_KEY:
    required: true
  CELERY_BROKER_URL:
    from: "${REDIS_URL}/1"
