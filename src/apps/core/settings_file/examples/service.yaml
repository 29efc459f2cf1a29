# A web service that another project calls.
project: shop
globals: false
env:
  RAILS_ENV: production
  WEB_CONCURRENCY: "2"
processes:
  web:
    size: shared-m
    healthCheck:
      path: /up
allow:
  - project: billing
  - platform: actions
