//go:build release

package packaging

import (
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestHostNamesUnderUnits: the packaged agent registers the domain with a systemd-resolved that
// is installed later, by the real bus policy and beside a networkd that matches every link.
func TestHostNamesUnderUnits(t *testing.T) {
	t.Parallel()
	need.Programs(t, "busybox", "iptables", "curl")
	files := filepath.Join(testx.ResolvedFiles(t), "root")
	lan := testx.NewLAN(t, 0).Outside
	lan.Run(t, "ip", "address", "add", upstream+"/64", "dev", "lan", "nodad")
	serveUpstream(t, lan)
	b := bootNode(t, lan, 1, "iptables")
	b.run("stellar", "cluster", "init")
	b.serveWeb("web", "stellar.io/network=true")

	if _, err := run(".", nil, "sh", "-c", `tar -c -C "$0" . >"$1"`, files, b.path("/run/resolved.tar")); err != nil {
		t.Fatal(err)
	}
	b.run("sh", "-ec", `
tar -x -C / --keep-directory-symlink --skip-old-files -f /run/resolved.tar
systemd-sysusers
printf '[Resolve]\nDNS=%s\n' "$0" >/etc/systemd/resolved.conf
ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
mkdir -p /etc/systemd/network
printf '[Match]\nName=stellar*\n' >/etc/systemd/network/99-all.network
systemctl daemon-reload
systemctl start dbus systemd-networkd systemd-resolved`, upstream)
	fetches := func() {
		t.Helper()
		b.says(served, "curl", "-sS", "--noproxy", "*", "-m", "5", "http://web.default.stellar.internal/")
		b.says(outsideAddr, "getent", "ahostsv4", "www.example.test")
		b.says(outsideAddr, inContainer("web", "nslookup", "-type=a", "www.example.test.")...)
	}
	fetches()
	b.says("no findings", "stellar", "check")

	t.Log("resolved and the bus restart, and resolved has lost its settings")
	b.run("sh", "-ec", "systemctl stop systemd-resolved; rm -r /run/systemd/resolve; systemctl restart dbus; systemctl start systemd-resolved")
	fetches()

	t.Log("resolved restarts without the agent")
	b.run("systemctl", "stop", "stellar")
	b.run("systemctl", "restart", "systemd-resolved")
	fetches()

	t.Log("the configuration switches it off")
	b.run("sh", "-c", `printf '[dns]\nsystemd-resolved = false\n' >>/etc/stellar/config.toml`)
	b.run("systemctl", "start", "stellar")
	b.says("answering at", "stellar", "status")
	if out := b.run("ip", "link"); strings.Contains(out, "stellar-dns") {
		t.Errorf("the link is still there:\n%s", out)
	}
}
