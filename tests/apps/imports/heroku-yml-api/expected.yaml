# Generated from heroku.yml.
name: heroku-yml-api
create: true
compatibility: heroku

build:
  env:
    GO_VERSION: "1.24"
    GOFLAGS: "-trimpath"
  dockerfile: Dockerfile
  target: production

bindings:
  - {kind: Postgres, name: db}
  - {kind: Redis, name: redis}

processes:
  web:
    command: "./api serve --port $PORT"
  worker:
    command: "./api work --queues 'mail reports'"
  release:
    command: "./api migrate up"

env:
  LOG_FORMAT: json
  API_VERSION: "2.10"

config:
  STRIPE_SECRET_KEY:
    required: true
