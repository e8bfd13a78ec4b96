#!/bin/sh
# Deletes what a set-up has added to a machine of the Docker bed. With the argument "server", it also deletes what the
# set-up has added to the cluster.
set -e
docker ps -a --format '{{.Names}}' | grep -vxE 'proxy|wiki|blog' | xargs -r docker rm -fv
for project in diary mail post; do
  stellar service forget "$project" --yes || true # The machine may have no record of the project.
done
docker volume prune -af
rm -f compose.override.yaml # `stellar compose` writes it for a split project.
for network in $(docker network ls -f type=custom --format '{{.Name}}' | grep -vxE 'edge|office'); do
  stellar docker disconnect "$network" --yes || true # The network may not be connected.
  docker ps -qf network="$network" | xargs -rn1 docker network disconnect "$network"
  docker network rm -f "$network"
done
[ "${1-}" = server ] || exit 0

stellar network set edge --discovery=false --yes
for port in $(stellar port ls -o name); do
  stellar port rm "$port" --yes
done
stellar network grants -o name | xargs -rL1 stellar network deny
for network in $(stellar network ls -o name | grep -vxE 'default|edge|office'); do
  stellar network rm "$network" --force --yes
done
for network in mail games mail-default post-default; do
  stellar network set "$network" --exit none || true # Most set-ups leave no exit.
done
