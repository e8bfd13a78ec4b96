#!/bin/sh
# Prints what Docker and Stellar have on a machine of the Docker bed.
set -e
docker ps -a --format '{{.Names}}' | sort
docker network ls --format '{{.Name}}' | sort
for object in network port service; do
  stellar $object ls -o name | sort
done
stellar network grants -o name
