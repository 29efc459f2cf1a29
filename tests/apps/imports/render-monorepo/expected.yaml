# Generated from render.yaml.
name: orders
create: true
subPath: api

build:
  dockerfile: docker/Dockerfile
  env:
    API_VERSION: "1.10"

bindings:
  - {kind: Postgres, name: orders}

processes:
  web:
    port: 4000
    healthCheck:
      path: /ready
    autoscale:
      min: 1
      max: 4
      cpuPercent: 60

env:
  API_VERSION: "1.10"

config:
  PGDATABASE:
    from: "${DATABASE_NAME}"
  PGHOST:
    from: "${DATABASE_HOST}"
  PGPASSWORD:
    from: "${DATABASE_PASSWORD}"
  PGPORT:
    from: "${DATABASE_PORT}"
  PGUSER:
    from: "${DATABASE_USER}"
  SEARCH_HOST:
    required: true
    description: At Render, this came from search.
  SMTP_PASSWORD:
    required: true
  STRIPE_KEY:
    required: true
