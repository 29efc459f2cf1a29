# docs/apps/start.md deploys this folder step by step.
name: hello
processes:
  web:
    size: tiny
    healthCheck: {path: /, shutdownDelay: 3s}
  worker:
    size: tiny
    volumes: [{name: data, path: /data}]
  release:
    size: tiny
