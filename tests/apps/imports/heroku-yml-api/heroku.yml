setup:
  addons:
    - plan: heroku-postgresql
      as: DATABASE
    - plan: heroku-redis
  config:
    LOG_FORMAT: json
    API_VERSION: 2.10
    STRIPE_SECRET_KEY: sk-s3cr3t
build:
  docker:
    web:
      dockerfile: Dockerfile
      target: production
  config:
    GO_VERSION: 1.24
    GOFLAGS: -trimpath
release:
  image: web
  command:
    - ./api migrate up
run:
  web: ./api serve --port $PORT
  worker:
    image: web
    command:
      - ./api
      - work
      - --queues
      - mail reports
