# Generated from app.json.
name: app-json-wiki
create: true
compatibility: heroku

build:
  strategy: buildpacks
  buildpacks: [heroku/nodejs, heroku/ruby]

bindings:
  - {kind: Postgres, name: db}
  - {kind: Redis, name: redis}
  - {kind: Redis, name: queue, prefix: QUEUE}

processes:
  web:
    replicas: 2
    memory: 1Gi

env:
  RAILS_ENV: production
  # Threads of each Puma worker
  RAILS_MAX_THREADS: "5"
  UPLOAD_LIMIT: "26214400"

config:
  SECRET_KEY_BASE:
    generate: true
  SITE_URL:
    required: true
    description: Where people reach the wiki, with https://
  ADMIN_PASSWORD:
    required: true
    description: Of the first account
