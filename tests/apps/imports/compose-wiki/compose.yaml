name: handbook

services:
  wiki:
    build: .
    ports:
      - target: 3000
        published: "8080"
        protocol: tcp
    user: "1001"
    environment:
      - SECRET_KEY=${SECRET_KEY:?make one with openssl}
      - UTILS_SECRET=${UTILS_SECRET:?}
      - DATABASE_URL=postgres://wiki:s3cr3t@postgres/wiki?sslmode=disable
      - REDIS_URL=redis://cache:6379/0
      - FILE_STORAGE=s3
      - AWS_S3_UPLOAD_BUCKET_URL=http://storage:9000
      - AWS_S3_UPLOAD_BUCKET_NAME=attachments
      - AWS_S3_FORCE_PATH_STYLE=true
      - AWS_REGION=us-east-1
      - AWS_ACCESS_KEY_ID=wiki
      - AWS_SECRET_ACCESS_KEY=${MINIO_PASSWORD:?}
      - SMTP_HOST=mail
      - SENTRY_DSN
    healthcheck:
      test: wget -qO- http://localhost:3000/_health || exit 1
      interval: 1m
    depends_on: [postgres, cache, storage]

  postgres:
    image: postgres
    environment:
      POSTGRES_USER: wiki
      POSTGRES_PASSWORD: s3cr3t

  cache:
    image: valkey/valkey:8
    command: valkey-server --maxmemory 100mb

  storage:
    image: quay.io/minio/minio
    command: server /data --console-address :9001
    environment:
      MINIO_ROOT_USER: wiki
      MINIO_ROOT_PASSWORD: ${MINIO_PASSWORD:?}

  make-bucket:
    image: minio/mc
    entrypoint: mc mb local/attachments

  mail:
    image: axllent/mailpit

  adminer:
    image: adminer
    profiles: [debug]
