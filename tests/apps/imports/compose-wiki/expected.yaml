# Generated from compose.yaml.
name: handbook
create: true

bindings:
  - {kind: Postgres, name: postgres}
  - {kind: ObjectBucket, name: storage}

volumes:
  cache-data:
    size: 1Gi
    stopForBackup: true

processes:
  web:
    user: "1001"
    healthCheck:
      command: [/bin/sh, "-c", "wget -qO- http://localhost:3000/_health || exit 1"]
      interval: 1m
    env:
      SENTRY_DSN: "${SENTRY_DSN-}"
    hostNames: [wiki]
    after: [cache]
    port: 3000
  cache:
    image: valkey/valkey:8
    args: [valkey-server, "--maxmemory", "100mb"]
    volumes:
      - {name: cache-data, path: /data}

env:
  REDIS_URL: redis://cache:6379/0
  FILE_STORAGE: s3
  AWS_S3_FORCE_PATH_STYLE: "true"
  SMTP_HOST: mail

config:
  AWS_S3_UPLOAD_BUCKET_URL:
    from: "${BUCKET_ENDPOINT_URL}"
  AWS_S3_UPLOAD_BUCKET_NAME:
    from: "${BUCKET_BUCKET}"
  AWS_REGION:
    from: "${BUCKET_REGION}"
  AWS_ACCESS_KEY_ID:
    from: "${BUCKET_ACCESS_KEY_ID}"
  AWS_SECRET_ACCESS_KEY:
    from: "${BUCKET_SECRET_ACCESS_KEY}"
  SECRET_KEY:
    generate: true
  UTILS_SECRET:
    required: true
