# Generated from compose.yml.
name: compose-override
create: true

bindings:
  - {kind: Postgres, name: database}

volumes:
  broker-var-lib-rabbitmq:
    size: 1Gi

processes:
  web:
    build:
      context: frontend
    hostNames: [frontend]
    port: 5173
  backend:
    build:
      context: backend
    env:
      NODE_ENV: "${NODE_ENV:-production}"
      DB_CLIENT: "${DB_CLIENT:-postgres}"
      DB_HOST: "${DATABASE_HOST}"
      DB_PORT: "${DB_PORT:-5432}"
      DB_USERNAME: "${DATABASE_USER}"
      DB_PASSWORD: "${DATABASE_PASSWORD}"
      DB_DATABASE: "${DATABASE_NAME}"
      AMQP_URL: "${AMQP_URL:-amqp://guest:guest@broker}"
      PAGE_SIZE: "${PAGE_SIZE:-20}"
    hostNames: [tickets-api]
    memory: 1Gi
    sites:
      backend:
        port: 4000
  broker:
    image: rabbitmq:4-management
    volumes:
      - {name: broker-var-lib-rabbitmq, path: /var/lib/rabbitmq}
