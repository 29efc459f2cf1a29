<?php
// Creates the tables and the user "admin", unless they exist.

define('WP_INSTALLING', true);
// WordPress reports a database that it cannot reach, and then exits with 0.
$finished = false;
register_shutdown_function(function () use (&$finished) {
    exit($finished ? 0 : 1);
});

require '/var/www/html/wp-load.php';
require ABSPATH . 'wp-admin/includes/upgrade.php';

if (is_blog_installed()) {
    echo "WordPress is already installed.\n";
} else {
    wp_install('My blog', 'admin', 'admin@example.org', false, '', getenv('ADMIN_PASSWORD'));
    echo "WordPress is now installed.\n";
}
$finished = true;
