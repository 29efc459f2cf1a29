# Generated from compose.yml and compose.override.yml.
name: compose-override
create: true
subPath: backend

bindings:
  - {kind: Postgres, name: database, prefix: DB}

volumes:
  uploads:
    size: 1Gi

processes:
  web:
    volumes:
      - {name: uploads, path: /app/uploads}
    command: npm run start:watch
    port: 4000
    memory: 1Gi

env:
  NODE_ENV: production
  DB_CLIENT: postgres
  PAGE_SIZE: "50"

config:
  DB_USERNAME:
    from: "${DB_USER}"
  DB_DATABASE:
    from: "${DB_NAME}"
  AMQP_URL:
    required: true
    description: The address of what replaces the service broker.
exposure: internal
