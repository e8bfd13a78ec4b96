//go:build release

package packaging

import (
	"strings"
	"testing"
)

// TestDiscoveryUnderSystemd checks that no request to the discovery socket fails while the agent restarts, is upgraded
// or crashes. A failed request would make caddy-docker-proxy drop all its routes.
func TestDiscoveryUnderSystemd(t *testing.T) {
	t.Parallel()
	b := boot(t)
	b.run("apt-get", "install", "-y", "-q", b.put(packageOf(t, oldVersion, "deb")))
	b.run("stellar", "cluster", "init")
	b.run("stellar", "network", "create", "public", "--discovery")
	const list = "curl -fsS -m 60 --unix-socket /run/stellar/discovery/public/docker.sock http://docker/containers/json"
	if out, err := b.try("setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups", "sh", "-c", list); err == nil {
		t.Errorf("an ordinary user of the host reads the socket: %s", out)
	}
	for _, restart := range []string{"systemctl restart stellar", "apt-get install -y -q " + b.put(packageOf(t, newVersion, "deb"))} {
		b.run("sh", "-ec", "rm -f /run/done; (trap 'touch /run/done' EXIT; "+restart+") & until test -e /run/done; do "+list+"; sleep 0.01; done; wait $!")
	}
	b.run("sh", "-ec", "kill -9 $(systemctl show -P MainPID stellar); sleep 0.3; "+list)
	b.run("sh", "-ec", "systemctl stop stellar; systemctl start stellar; "+list)

	b.run("stellar", "network", "set", "public", "--discovery=false")
	b.run("systemctl", "restart", "stellar")
	if stored := b.run("systemctl", "show", "-P", "NFileDescriptorStore", "stellar"); strings.TrimSpace(stored) != "0" {
		t.Errorf("systemd still keeps %s sockets", stored)
	}
}
