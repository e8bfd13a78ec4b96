#!/bin/sh
# Stands in for /entrypoint.sh of the official images traefik:2.11 and traefik:3. Their default command is `traefik`, their
# user is root, and their working directory is /. With that command, and with flags, the process is `traefik traefik …`.
case $1 in
  -*) set -- traefik "$@" ;;
esac
# The image first asks Traefik whether it knows the command, so a second Traefik runs for a moment.
traefik "$1" --help >/dev/null 2>&1 || exec "$@"
exec traefik "$@"
