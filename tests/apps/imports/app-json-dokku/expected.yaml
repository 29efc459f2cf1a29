# Generated from app.json.
name: app-json-dokku
create: true
compatibility: heroku

bindings:
  - {kind: Postgres, name: db}

processes:
  release:
    command: npx knex migrate:latest
  web:
    healthCheck:
      path: /health/ready
      timeout: 10s
      interval: 15s
  worker:
    healthCheck:
      command: [node, bin/alive.js]
    replicas: 3
  cron-1:
    command: node bin/digest.js --weekly
    schedule: "0 7 * * 1"
  cron-2:
    command: node bin/prune.js
    schedule: "@daily"

env:
  NODE_ENV: production
  BATCH_SIZE: "250"
