# Generated from fly.toml.
name: recipe-box
create: true

build:
  dockerfile: deploy/Dockerfile
  target: runtime

volumes:
  recipe-data:
    size: 3Gi

processes:
  web:
    volumes:
      - {name: recipe-data, path: /data}
    command: [sh, start.sh]
    port: 8081
    healthCheck:
      path: /health
      interval: 12s
      timeout: 3s
    stopTimeout: 5s

env:
  DATABASE_URL: file:/data/recipes.db

config:
  SESSION_SECRET:
    required: true
