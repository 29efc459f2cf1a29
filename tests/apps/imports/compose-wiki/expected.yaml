# Generated from compose.yaml.
# Deploy it with `bko-install app deploy --image docker.io/outlinewiki/outline:0.82.0`.
name: handbook
create: true

bindings:
  - {kind: Postgres, name: postgres}
  - {kind: Redis, name: cache}
  - {kind: ObjectBucket, name: storage, prefix: AWS}

processes:
  web:
    port: 3000
    healthCheck:
      path: /_health
      interval: 1m

env:
  URL: http://localhost:8080
  FILE_STORAGE: s3
  AWS_S3_FORCE_PATH_STYLE: "true"

config:
  SECRET_KEY:
    required: true
  UTILS_SECRET:
    required: true
  AWS_S3_UPLOAD_BUCKET_URL:
    from: "${AWS_ENDPOINT_URL}"
  AWS_S3_UPLOAD_BUCKET_NAME:
    from: "${AWS_BUCKET}"
  SMTP_HOST:
    required: true
    description: The address of what replaces the service mail.
