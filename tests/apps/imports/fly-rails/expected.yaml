# Generated from fly.toml.
name: ledger
create: true

build:
  env:
    RUBY_VERSION: "3.3.6"

processes:
  web:
    command: "./bin/rails server"
    port: 3000
    healthCheck:
      path: /up
      interval: 15s
      timeout: 2s
    stopTimeout: 2m
    memory: 1Gi
  sidekiq:
    command: bundle exec sidekiq -q default
    stopTimeout: 2m
    memory: 512Mi
  release:
    command: "./bin/rails db:prepare"

env:
  APP_HOST: ledger.fly.dev
  RAILS_LOG_TO_STDOUT: "true"
