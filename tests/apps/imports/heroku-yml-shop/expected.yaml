# Generated from heroku.yml.
name: heroku-yml-shop
create: true
compatibility: heroku
subPath: server

build:
  env:
    APP_ENV: production
  secrets: [COMPOSER_TOKEN]
  dockerfile: Dockerfile.prod

processes:
  web:
    command: /bin/sh -c "php artisan config:cache && apache2-foreground"
  queue:
    command: php artisan queue:work --tries=3

config:
  COMPOSER_TOKEN:
    required: true
