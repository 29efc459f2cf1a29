# The shop and its queue share an image. Invoices need a browser, so they have their own.
build:
  docker:
    web: server/Dockerfile.prod
    queue: ./server/Dockerfile.prod
    invoices: invoices/Dockerfile
  config:
    APP_ENV: production
    COMPOSER_TOKEN: packagist-s3cr3t
run:
  web: /bin/sh -c "php artisan config:cache && apache2-foreground"
  queue: php artisan queue:work --tries=3
  invoices: node print.js
