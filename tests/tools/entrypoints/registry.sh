#!/bin/sh
# A configuration file is served, and options and the registry's own verbs go to it. Any other command runs as it is.
case $1 in
-* | garbage-collect | help | serve) exec registry "$@" ;;
*.yml | *.yaml) exec registry serve "$@" ;;
*) exec "$@" ;;
esac
