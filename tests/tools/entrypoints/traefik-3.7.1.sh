#!/bin/sh
# Runs Traefik 3.7.1 in place of the default version. It does not start with the option `queryParameters` of 3.7.2.
case ${1-} in
--configFile=*)
    /bin/busybox sed 's/"queryParameters": *{[^}]*},\? *//; s/, *}/}/' "${1#*=}" >/dev/shm/static.yaml || exit
    shift
    set -- --configFile=/dev/shm/static.yaml "$@"
    ;;
esac
exec /usr/local/libexec/traefik "$@"
