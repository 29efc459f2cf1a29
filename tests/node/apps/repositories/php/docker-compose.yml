x-app: &app
  build:
    context: .
    dockerfile: docker/php/Dockerfile
  environment:
    DB_HOST: db
    DB_PORT: 5432
    DB_DATABASE: notes
    DB_USERNAME: notes
    DB_PASSWORD: ${DB_PASSWORD:-secret}
    REDIS_HOST: redis
    REDIS_PASSWORD: ${REDIS_PASSWORD:-hidden}

services:
  nginx:
    build:
      context: .
      dockerfile: docker/nginx/Dockerfile
    ports:
      - "80:80"
    volumes:
      - uploads:/var/www/uploads:ro
    depends_on:
      - app
    restart: unless-stopped

  app:
    <<: *app
    volumes:
      - uploads:/var/www/uploads
    depends_on:
      migrate:
        condition: service_completed_successfully
      redis:
        condition: service_started
    restart: unless-stopped

  worker:
    <<: *app
    command: php src/work.php
    user: www-data
    volumes:
      - uploads:/var/www/uploads
    depends_on:
      migrate:
        condition: service_completed_successfully
      redis:
        condition: service_started
    restart: unless-stopped

  migrate:
    <<: *app
    command: php src/migrate.php
    depends_on:
      db:
        condition: service_healthy

  db:
    image: postgres:18
    environment:
      POSTGRES_DB: notes
      POSTGRES_USER: notes
      POSTGRES_PASSWORD: ${DB_PASSWORD:-secret}
    volumes:
      - db:/var/lib/postgresql
    healthcheck:
      test: [CMD-SHELL, pg_isready -U notes]
      interval: 5s
    restart: unless-stopped

  redis:
    image: redis:7
    command: redis-server --requirepass ${REDIS_PASSWORD:-hidden}
    restart: unless-stopped

volumes:
  db:
  uploads:
