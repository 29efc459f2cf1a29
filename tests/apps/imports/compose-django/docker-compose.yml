version: "3.9"

x-app: &app
  build:
    context: .
    dockerfile: docker/Dockerfile
    target: production
    args:
      PYTHON_VERSION: 3.10
  env_file: app.env
  restart: unless-stopped
  environment:
    DATABASE_URL: postgres://library:${DB_PASSWORD:-s3cr3t}@db:5432/library
    CELERY_BROKER_URL: redis://redis:6379/1
    LOG_LEVEL: ${LOG_LEVEL:-info}

services:
  web:
    <<: *app
    command: gunicorn library.wsgi --bind 0.0.0.0:8000
    expose: [8000]
    volumes:
      - media:/app/media
    healthcheck:
      test: ["CMD", "curl", "-f", "http://localhost:8000/healthz"]
      interval: 30s
      timeout: 3s
      retries: 3
      start_period: 20s
    depends_on:
      migrate:
        condition: service_completed_successfully

  worker:
    <<: *app
    command: celery -A library worker
    stop_grace_period: 2m
    deploy:
      replicas: 2
      resources:
        limits:
          memory: 768M

  migrate:
    <<: *app
    restart: "no"
    command: >
      sh -c "python manage.py migrate &&
      python manage.py createcachetable"

  nginx:
    image: nginx:1.27-alpine
    ports: ["80:80"]
    volumes:
      - ./docker/nginx.conf:/etc/nginx/conf.d/default.conf:ro

  db:
    image: postgres:16-alpine
    environment:
      POSTGRES_USER: library
      POSTGRES_PASSWORD: ${DB_PASSWORD:-s3cr3t}
    volumes:
      - pgdata:/var/lib/postgresql/data

  redis:
    image: redis:7

volumes:
  media:
  pgdata:
