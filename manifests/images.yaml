# The default images of other makers, each the newest published patch of its line; docs/develop/images.md says how to
# update one. A component.yaml names an entry as a value's default: `$images.traefik`, or `$images.postgres.17`.

buildkit: docker.io/moby/buildkit:v0.34.2-rootless
traefik: docker.io/library/traefik:v3.7.20
registry: docker.io/library/registry:3.1.2
garage: docker.io/dxflrs/garage:v2.2.0
prometheus: docker.io/prom/prometheus:v3.5.5
victorialogs: docker.io/victoriametrics/victoria-logs:v1.52.0
restic: docker.io/restic/restic:0.18.1
rclone: docker.io/rclone/rclone:1.73.3
# Its maker has no patch releases, and moves this tag instead.
builder: docker.io/heroku/builder:24
# The run image that this builder names in /cnb/run.toml.
builderRun: docker.io/heroku/heroku:24
# Static sites are built in the first, and served by the second.
node: docker.io/library/node:24.24.0-trixie-slim
nginx: docker.io/library/nginx:1.30.9-alpine-slim

# Add-ons, by major version.
postgres:
  "15": docker.io/library/postgres:15.20-bookworm
  "16": docker.io/library/postgres:16.16-bookworm
  "17": docker.io/library/postgres:17.12-bookworm
  "18": docker.io/library/postgres:18.7-bookworm
cnpg:
  "15": ghcr.io/cloudnative-pg/postgresql:15.19-standard-trixie
  "16": ghcr.io/cloudnative-pg/postgresql:16.16-standard-trixie
  "17": ghcr.io/cloudnative-pg/postgresql:17.12-standard-trixie
  "18": ghcr.io/cloudnative-pg/postgresql:18.7-standard-trixie
mariadb:
  "11.8": docker.io/library/mariadb:11.8.9-noble
valkey:
  "8": docker.io/valkey/valkey:8.1.12
  "9": docker.io/valkey/valkey:9.1.4
redis:
  "7": docker.io/library/redis:7.4.12
  "8": docker.io/library/redis:8.2.11
