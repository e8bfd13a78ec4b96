//go:build release

package netsetup

import (
	"bytes"
	"path/filepath"
	"sync"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// The scripts run with an /etc, /run and system bus of their own. With a read-only /sys, the programs
// do not wait for udev. $1 is the directory of the package's drop-ins.
const (
	managerHost = `set -e
mount -t sysfs -o ro sysfs /sys
mount -t tmpfs tmpfs /var/lib
`
	networkdScript = managerHost + `
grep -q ^systemd-network: /etc/passwd || echo systemd-network:x:64054:64054::/:/bin/false >>/etc/passwd
rm -rf /etc/systemd/network /etc/systemd/networkd.conf.d
mkdir -p /etc/systemd/network /etc/systemd/networkd.conf.d
cp "$1/10-stellar.network" /etc/systemd/network
cp "$1/10-stellar-networkd.conf" /etc/systemd/networkd.conf.d
printf '[Match]\nName=eth0\n[Network]\nKeepConfiguration=static\n' >/etc/systemd/network/50-uplink.network
chmod -R a+rX /etc/systemd
SYSTEMD_LOG_TARGET=console exec /lib/systemd/systemd-networkd`
	networkManagerScript = managerHost + `
rm -rf /etc/NetworkManager
mkdir -p /etc/NetworkManager/conf.d /etc/NetworkManager/system-connections
cp "$1/10-stellar-nm.conf" /etc/NetworkManager/conf.d
printf '[main]\nplugins=keyfile\ndns=none\nsystemd-resolved=false\nhostname-mode=none\nauth-polkit=false\nno-auto-default=*\n[device]\nmatch-device=interface-name:eth0\nmanaged=1\nkeep-configuration=no\n' >/etc/NetworkManager/NetworkManager.conf
umask 077
printf '[connection]\nid=uplink\ntype=ethernet\ninterface-name=eth0\n[ipv4]\nmethod=manual\naddress1=192.0.2.1/24,192.0.2.254\n[ipv6]\nmethod=auto\naddr-gen-mode=eui64\n' >/etc/NetworkManager/system-connections/uplink.nmconnection
LD_LIBRARY_PATH=$(echo "$2"/usr/lib/*-linux-*) exec "$2/usr/sbin/NetworkManager" --debug --log-level=INFO`
)

// TestNetworkManagersKeepLearnedRoute is TestIPv6KeepsLearnedRoute for the real systemd-networkd and
// NetworkManager, which handle router advertisements themselves. Each is restarted while IPv6 is on.
func TestNetworkManagersKeepLearnedRoute(t *testing.T) {
	t.Parallel()
	dropIns, errDropIns := filepath.Abs("../packaging/systemd")
	unpacked, errUnpacked := filepath.Abs("../.cache/NetworkManager")
	if errDropIns != nil || errUnpacked != nil {
		t.Fatal(errDropIns, errUnpacked)
	}
	need.Programs(t, "/lib/systemd/systemd-networkd", unpacked+"/usr/sbin/NetworkManager")
	for name, script := range map[string]string{"networkd": networkdScript, "NetworkManager": networkManagerScript} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inForwardingModes(t, func(t *testing.T, _ string, use func(*bed) *bed) {
				b := use(newBed(t))
				advertise, machine := b.advertiser(), testx.NewResolved(t, b.host)
				b.host.Run(t, "sysctl", "net.ipv6.conf.eth0.accept_ra=0") // so that no route is the kernel's
				stop := func() {}
				restart := func() {
					stop()
					stop = startManager(t, b.host, machine.Enter("unshare", "--mount", "--uts", "sh", "-c", script, "sh", dropIns, unpacked))
				}
				restart()
				b.keepsLearnedRoute(advertise, restart)
				if err := b.hostSays("= 0", "sysctl", "net.ipv6.conf.eth0.accept_ra"); err != nil {
					t.Errorf("the kernel has handled the advertisements: %v", err)
				}
			})
		})
	}
}

// startManager runs a program until stop is called or the test ends, and logs its output on a failure.
func startManager(t *testing.T, ns *testx.NetNS, args []string) (stop func()) {
	t.Helper()
	var log bytes.Buffer
	cmd, start := ns.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := start(); err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // it may have ended; the log says why
		_ = cmd.Wait()         // it was killed
	})
	t.Cleanup(func() {
		stop()
		if t.Failed() {
			t.Log(log.String())
		}
	})
	return stop
}
