# WordPress with php-fpm, nginx and MariaDB. `app init` generates the SERVICE_PASSWORD_* variables.
# For Docker Compose, set them in a file .env.

x-wordpress: &environment
  WORDPRESS_DB_HOST: db
  WORDPRESS_DB_NAME: wordpress
  WORDPRESS_DB_USER: wordpress
  WORDPRESS_DB_PASSWORD: ${SERVICE_PASSWORD_DB}
  ADMIN_PASSWORD: ${SERVICE_PASSWORD_ADMIN}
  WORDPRESS_CONFIG_EXTRA: |
    define('WP_HOME', (empty($$_SERVER['HTTPS']) ? 'http://' : 'https://') . ($$_SERVER['HTTP_HOST'] ?? 'localhost'));
    define('WP_SITEURL', WP_HOME);

services:
  nginx:
    image: nginx:stable
    ports:
      - "8080:80"
    volumes:
      - ./nginx.conf:/etc/nginx/conf.d/default.conf:ro
      - site:/var/www/html:ro
    depends_on:
      wordpress:
        condition: service_healthy
      setup:
        condition: service_completed_successfully

  wordpress:
    image: wordpress:6-fpm
    environment: *environment
    volumes:
      - site:/var/www/html
    healthcheck:
      test: [CMD, test, -f, wp-config.php]
      interval: 5s
    depends_on:
      db:
        condition: service_healthy

  # Installs WordPress before it is public, so that no visitor can become its administrator.
  setup:
    image: wordpress:6-fpm
    command: [php, /setup.php]
    user: www-data
    restart: "no"
    environment: *environment
    volumes:
      - ./setup.php:/setup.php:ro
      - site:/var/www/html
    depends_on:
      wordpress:
        condition: service_healthy

  db:
    image: mariadb:10.11
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD: ${SERVICE_PASSWORD_DB}
      MARIADB_RANDOM_ROOT_PASSWORD: "1"
    volumes:
      - db:/var/lib/mysql
    healthcheck:
      test: [CMD, healthcheck.sh, --connect, --innodb_initialized]
      interval: 5s

volumes:
  site:
  db:
