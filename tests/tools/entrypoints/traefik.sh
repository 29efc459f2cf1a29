#!/bin/sh
# Options and Traefik's own verbs go to Traefik. Any other command runs as it is.
case $1 in
-* | healthcheck | version) exec traefik "$@" ;;
*) exec "$@" ;;
esac
