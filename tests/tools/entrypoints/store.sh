#!/bin/sh
# Options and configuration files go to the server, which does not run as root. servers.sh fills in the engine's name.
set -eu
case $(id -u):$1 in
*:-* | *.conf) exec "$0" ENGINE-server "$@" ;;
0:ENGINE-server)
    chown -R ENGINE .
    exec setpriv --reuid ENGINE --regid ENGINE --clear-groups "$@"
    ;;
*) exec "$@" ;;
esac
