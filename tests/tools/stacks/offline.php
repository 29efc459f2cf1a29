<?php
// WordPress sends no mail and no request, not even to itself, and its pages ask for no avatar.

add_filter('pre_http_request', fn () => new WP_Error('offline', 'Requests are switched off.'));
add_filter('pre_wp_mail', '__return_false');
add_filter('pre_option_show_avatars', '__return_zero');
