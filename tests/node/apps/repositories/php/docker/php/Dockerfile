FROM php:8-fpm
RUN mkdir /var/www/uploads && chown www-data:www-data /var/www/uploads
COPY src src
