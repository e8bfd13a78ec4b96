#!/bin/sh
# Builds the reference CNI plugins and cnitool that the tests use, once.
# usage: build-cni.sh DIRECTORY
set -eu
dir=${1:?usage: build-cni.sh DIRECTORY}
plugins=1.9.1 cni=1.3.1
mkdir -p "$dir"
dir=$(cd "$dir" && pwd)
want="$plugins $cni portmap firewall"
if [ "$(cat "$dir/.version" 2>/dev/null)" = "$want" ]; then
	exit 0
fi
echo "building the CNI plugins $plugins in $dir"
# Outside the checkout: its go.mod has no say here.
cd /
module=github.com/containernetworking/plugins/plugins
GOBIN=$dir GOFLAGS= CGO_ENABLED=0 go install -trimpath -gcflags=all=-dwarf=false -ldflags '-s -w' \
	"$module/main/bridge@v$plugins" "$module/main/ptp@v$plugins" "$module/ipam/host-local@v$plugins" \
	"$module/meta/portmap@v$plugins" "$module/meta/firewall@v$plugins"
GOBIN=$dir GOFLAGS= CGO_ENABLED=0 go install -trimpath -gcflags=all=-dwarf=false -ldflags '-s -w' "github.com/containernetworking/cni/cnitool@v$cni"
echo "$want" >"$dir/.version"
