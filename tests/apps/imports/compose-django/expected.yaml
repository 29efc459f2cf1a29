# Generated from docker-compose.yml.
name: compose-django
create: true

build:
  dockerfile: docker/Dockerfile
  target: production
  env:
    PYTHON_VERSION: "3.10"

bindings:
  - {kind: Postgres, name: db}
  - {kind: Redis, name: redis}

volumes:
  media:
    size: 1Gi

processes:
  web-app:
    args: [gunicorn, library.wsgi, "--bind", "0.0.0.0:8000"]
    healthCheck:
      command: [curl, "-f", "http://localhost:8000/healthz"]
      interval: 30s
      timeout: 3s
    volumes:
      - {name: media, path: /app/media, fill: true}
  worker:
    args: [celery, "-A", library, worker]
    replicas: 2
    memory: 768Mi
    stopTimeout: 2m
  release:
    args: [sh, "-c", python manage.py migrate && python manage.py createcachetable]
  web:
    image: nginx:1.27-alpine
    files:
      - {path: /etc/nginx/conf.d/default.conf, content: "server {\n    listen 80;\n\n    location / {\n        proxy_pass http://web-app:8000;\n    }\n}\n"}
    hostNames: [nginx]
    port: 80

env:
  DJANGO_SETTINGS_MODULE: library.settings
  LOG_LEVEL: info

config:
  CELERY_BROKER_URL:
    from: "${REDIS_URL}/1"
  DJANGO_SECRET_KEY:
    required: true
    description: The secret DJANGO_SECRET_KEY of an env file.
