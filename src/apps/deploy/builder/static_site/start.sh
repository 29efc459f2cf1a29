# Starts nginx on PORT. Its configuration cannot read variables, and it fails on IPv6 where the kernel has none.
set -eu
echo "listen $PORT;" >/tmp/listen.conf
[ ! -e /proc/net/if_inet6 ] || echo "listen [::]:$PORT;" >>/tmp/listen.conf
exec nginx -e stderr -c /etc/nginx/nginx.conf
