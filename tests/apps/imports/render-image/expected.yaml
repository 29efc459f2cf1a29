# Generated from render.yaml.
# Deploy it with `bko-install app deploy --image docker.io/n8nio/n8n:1.80.0`.
name: flows
create: true

bindings:
  - {kind: Postgres, name: flows-db, prefix: DB_POSTGRESDB}

volumes:
  flows-data:
    size: 2Gi

processes:
  web:
    volumes:
      - {name: flows-data, path: /home/node/.n8n}
    port: 5678

env:
  DB_TYPE: postgresdb

config:
  DB_POSTGRESDB_DATABASE:
    from: "${DB_POSTGRESDB_NAME}"
  N8N_ENCRYPTION_KEY:
    generate: true
  WEBHOOK_URL:
    required: true
    description: At Render, this came from flows.
