# Generated from fly.toml.
# Deploy it with `bko-install app deploy --image gitea/gitea:1.25-rootless`.
name: team-git
create: true

volumes:
  repositories:
    size: 1Gi

processes:
  web:
    volumes:
      - {name: repositories, path: /var/lib/gitea}
    port: 3000
    healthCheck:
      path: /api/healthz
      interval: 30s

env:
  GITEA__database__DB_TYPE: sqlite3
  GITEA__server__ROOT_URL: https://team-git.fly.dev

rollout:
  deadline: 15m
