//go:build release

package packaging

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// bootUnits makes a bed boot like a server with Docker. The unit dhcp.service ends when the test creates /run/leased.
// The unit docker.service has the dependencies of Docker's own unit, and records the agent's listeners and the routing rules at its start.
const bootUnits = `cd /etc/systemd/system
cat >dhcp.service <<'END'
[Unit]
Before=network-online.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'until [ -e /run/leased ]; do sleep 0.05; done'
END
cat >docker.service <<'END'
[Unit]
Wants=network-online.target containerd.service
After=network-online.target containerd.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'ss -Hltn >/run/listeners-seen-by-docker; ip rule >/run/rules-seen-by-docker'
ExecStop=/bin/sleep 1
END
mkdir -p bed.target.wants network-online.target.wants
ln -s ../dhcp.service network-online.target.wants/
ln -s ../docker.service /lib/systemd/system/containerd.service bed.target.wants/
cp -P multi-user.target.wants/stellar*.service bed.target.wants/`

// firstLookup is a program that reads resolv.conf only at its start, as nginx does. Its argument is a name.
const firstLookup = `{ ip link show eth0; nslookup -type=a "$0.default.stellar.internal."; echo finished; } >/dev/shm/first 2>&1; exec httpd -f -h /www`

// uplinkMTU is below Ethernet's, as at several cloud providers.
const uplinkMTU = "1400"

// server is a bed whose disk outlives it.
type server struct {
	*bed
	lan     *testx.NetNS
	disk    string
	number  int
	boots   int
	address string
}

// TestBootWithSlowNetwork cuts the power of two machines with the package. Each boots alone, and gets its address only
// after containerd has restarted its containers.
func TestBootWithSlowNetwork(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "busybox", "ss")
	lan := testx.NewLAN(t, 0).Outside
	voter := installServer(t, lan, 1, "listen = \"0.0.0.0:9640\"\nmetrics-listen = \"192.168.77.1:9642\"\n")
	worker := installServer(t, lan, 2, "")
	voter.run("stellar", "cluster", "init")
	token := strings.TrimSpace(voter.run("stellar", "cluster", "token", "create", "--role", "node"))
	worker.run("sh", "-c", `echo "$0" | stellar cluster join "$1:9640" --token-file -`, token, voter.address)
	const restartAlways = "containerd.io/restart.status=running"
	voter.runLookup("backend", "proxy", restartAlways)
	worker.runLookup("proxy", "backend", restartAlways)
	worker.runLookup("job", "backend")
	backend, _ := voter.await("backend")
	proxy, _ := worker.await("proxy")
	voter.says(proxy, "grep", "-r", "proxy", "/var/lib/stellar/dns")
	worker.says(backend, "grep", "-r", "backend", "/var/lib/stellar/dns")
	voter.cutPower()
	worker.cutPower()

	t.Log("a machine without an address and without a leader holds the container that containerd restarts")
	worker.boot()
	worker.foundAtOnce("proxy", backend)
	worker.says("lan.test", inContainer("proxy", "cat", "/etc/resolv.conf")...)
	worker.says("until the host has an address", "journalctl", "-u", "stellar", "-o", "cat")

	t.Log("a container that starts while the agent adopts the host's address is held too, and Docker waits for that")
	worker.lease()
	worker.says("address has changed", "journalctl", "-u", "stellar", "-o", "cat")
	worker.run("ctr", "task", "start", "--detach", "--null-io", "job")
	worker.foundAtOnce("job", backend)
	worker.says(worker.address+":9640", "cat", "/run/listeners-seen-by-docker")

	t.Log("the only voter boots likewise, and keeps its address in the cluster meanwhile")
	voter.boot()
	voter.foundAtOnce("backend", proxy)
	voter.says(voter.address, "stellar", "node", "ls")
	voter.lease()
	voter.says("address has changed", "journalctl", "-u", "stellar", "-o", "cat")
	worker.fetches("proxy", "backend")
	voter.fetches("backend", "proxy")
	voter.says("stellar_", "busybox", "wget", "-q", "-O", "-", "http://"+voter.address+":9642/metrics")
	voter.cutPower()

	t.Log("a restart of the agent, as in an upgrade, leaves containerd alone; at shutdown the agent stops last")
	containerd := worker.run("systemctl", "show", "-P", "MainPID", "containerd")
	worker.run("systemctl", "restart", "stellar")
	if now := worker.run("systemctl", "show", "-P", "MainPID", "containerd"); now != containerd {
		t.Errorf("containerd was process %s, and is %s", containerd, now)
	}
	// Like shutdown.target, this unit stops the others in one transaction. `systemctl stop` makes one for each unit.
	const units = "stellar.service stellar-online.service containerd.service docker.service"
	worker.run("systemd-run", "-p", "Type=oneshot", "-p", "Conflicts="+units, "-p", "After="+units, "true")
	agentStop := worker.stopTime("stellar")
	for _, engine := range []string{"containerd", "docker"} {
		if worker.stopTime(engine) > agentStop {
			t.Errorf("the agent has stopped before %s", engine)
		}
	}
}

// savedExit is the record of a machine whose Docker network on the bridge br-mail has an exit.
const savedExit = `{"locks": {"Active": true, "Blocked": {"Bridges": ["br-mail"]}, "Tunnel": "stellar-wg"}}`

// TestBootWithBrokenAgent boots a machine once for each way in which its agent can be broken. Docker must start within
// a minute each time.
func TestBootWithBrokenAgent(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "busybox", "ss")
	s := installServer(t, testx.NewLAN(t, 0).Outside, 1, "")
	s.run("stellar", "cluster", "init")
	s.runLookup("proxy", "proxy", "containerd.io/restart.status=running")
	s.await("proxy")
	s.run("systemctl", "stop", "stellar")
	// On a real disk, containerd takes longer to start than systemd pauses between two attempts of the agent.
	s.run("sh", "-ec", dropIn("containerd", "ExecStartPre=/bin/sleep 2"))

	// Each case begins with an intact installation. A broken configuration, for example, also ends `stellar wait ready`
	// at once, and so would hide a delay of the later cases.
	const repair = `rm -rf /etc/systemd/system/stellar.service.d; : >/etc/stellar/config.toml; systemctl unmask stellar`
	hang := dropIn("stellar", "ExecStart=", "ExecStart=/bin/sleep infinity")
	// While systemd waits for this command, the unit's job lasts as it does for an agent that a dead disk keeps from exiting.
	neverEnd := dropIn("stellar", "ExecStart=", "ExecStart=/bin/sleep infinity", "ExecStopPost=/bin/sleep infinity", "TimeoutStopSec=infinity")
	for _, broken := range []struct {
		how, script string
		keepsExit   bool
	}{
		{"fails", "echo nonsense >/etc/stellar/config.toml", true},
		{"hangs", hang, true},
		{"cannot be killed", neverEnd, true},
		{"hangs on a machine without a cluster", hang + "; rm /var/lib/stellar/tls/node.crt", true},
		{"is masked", "systemctl mask stellar", false},
		{"is removed", "dpkg --remove stellar", false},
	} {
		t.Log("containerd and Docker start although the agent", broken.how)
		s.run("sh", "-ec", repair+"; "+broken.script)
		s.cutPower()
		// The cluster has no exit, so an agent that starts during the repair would remove the exit from this file.
		s.writeToDisk("/var/lib/stellar/exits.json", savedExit)
		s.powerOn()
		s.lease()
		s.awaitActive("docker") // This one wait, of a minute, includes the wait for containerd.
		s.awaitActive("containerd")
		s.says("finished", inContainer("proxy", "cat", "/dev/shm/first")...)
		if rules := s.run("cat", "/run/rules-seen-by-docker"); broken.keepsExit && !strings.Contains(rules, "iif br-mail") {
			t.Errorf("the agent %s, and Docker has started without the exit's rules:\n%s", broken.how, rules)
		}
	}
}

// dropIn returns a script that adds settings to a service.
func dropIn(service string, settings ...string) string {
	dir := "/etc/systemd/system/" + service + ".service.d"
	return fmt.Sprintf("mkdir -p %s; echo '[Service]\n%s' >%[1]s/test.conf", dir, strings.Join(settings, "\n"))
}

// installServer installs the package on a new machine of the LAN.
func installServer(t *testing.T, lan *testx.NetNS, number int, config string) *server {
	t.Helper()
	s := &server{lan: lan, disk: t.TempDir(), number: number, address: fmt.Sprintf("192.168.77.%d", number)}
	if err := unix.Mount("tmpfs", s.disk, "tmpfs", 0, "mode=755"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(s.disk, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	s.bed = bootSystemd(t, "BED_DISK="+s.disk)
	s.run("sh", "-ec", fmt.Sprintf(`hostname node%[1]d; rm -f /etc/machine-id /etc/resolv.conf
		printf '%%032d\n' %[1]d >/etc/machine-id; ln -s /run/resolv.conf /etc/resolv.conf; systemctl start containerd`, number))
	s.lease()
	s.registry()
	s.run("ctr", "image", "pull", webImage)
	s.run("dpkg", "-i", s.put(packageOf(t, oldVersion, "deb")))
	if err := os.WriteFile(s.path("/etc/stellar/config.toml"), []byte(config), 0o644); err != nil {
		t.Fatal(err)
	}
	s.run("systemctl", "restart", "stellar")
	s.run("sh", "-ec", bootUnits)
	return s
}

// lease plugs the machine into the LAN, and does what a DHCP client does.
func (s *server) lease() {
	s.t.Helper()
	port := fmt.Sprintf("port%d-%d", s.number, s.boots)
	s.lan.Run(s.t, "ip", "link", "add", port, "master", "lan", "up", "type", "veth", "peer", "name", "eth0", "netns", strconv.Itoa(s.pid))
	s.run("sh", "-ec", `ip link set eth0 mtu $1 up; ip address add $0/24 dev eth0; ip route add default via 192.168.77.254
		printf 'search lan.test\nnameserver 192.168.77.254\n' >/run/resolv.conf; touch /run/leased`, s.address, uplinkMTU)
}

// cutPower kills all processes of the machine at once.
func (s *server) cutPower() {
	s.t.Helper()
	if err := unix.Kill(s.pid, unix.SIGKILL); err != nil {
		s.t.Fatal(err)
	}
	wait.Until(s.t, "the machine is off", func() error {
		if unix.Kill(s.pid, 0) == nil {
			return fmt.Errorf("process %d exists", s.pid)
		}
		return nil
	})
}

// writeToDisk replaces a file of a machine that is off.
func (s *server) writeToDisk(file, content string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.disk, "upper", file), []byte(content), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// boot starts the machine from its disk, without a network, and waits for containerd.
func (s *server) boot() {
	s.t.Helper()
	s.powerOn()
	s.awaitActive("containerd")
}

// powerOn is like boot, but returns as soon as systemd runs.
func (s *server) powerOn() {
	s.t.Helper()
	s.boots++
	s.bed = startBed(s.t, "systemd", "BED_DISK="+s.disk)
}

func (s *server) awaitActive(unit string) {
	s.t.Helper()
	wait.Until(s.t, unit+" is active", func() error {
		_, err := s.try("systemctl", "is-active", unit)
		return err
	})
}

// stopTime returns when a unit has stopped, in microseconds since the boot.
func (s *server) stopTime(unit string) int64 {
	s.t.Helper()
	at, err := strconv.ParseInt(strings.TrimSpace(s.run("systemctl", "show", "-P", "InactiveEnterTimestampMonotonic", unit)), 10, 64)
	if err != nil || at == 0 {
		s.t.Fatalf("%s has not stopped: %v", unit, err)
	}
	return at
}

// runLookup starts a container with the program firstLookup.
func (s *server) runLookup(id, name string, labels ...string) {
	s.t.Helper()
	args := []string{"ctr", "run", "--detach", "--null-io", "--label", "stellar.io/network=true"}
	for _, label := range labels {
		args = append(args, "--label", label)
	}
	s.run(append(args, webImage, id, "sh", "-c", firstLookup, name)...)
}

// foundAtOnce checks that a container's program has started with its interface, and that its first lookup gave want.
func (s *server) foundAtOnce(id, want string) {
	s.t.Helper()
	var first string
	wait.Until(s.t, id+" has made its first lookup", func() (err error) {
		first, err = s.try(inContainer(id, "cat", "/dev/shm/first")...)
		if err == nil && !strings.Contains(first, "finished") { // ctr may also lose a short program's output.
			err = fmt.Errorf("so far it has written %q", first)
		}
		return err
	})
	if !strings.Contains(first, "mtu "+uplinkMTU) || !strings.Contains(first, "Address: "+want+"\n") {
		s.t.Fatalf("%s did not start with MTU %s and the answer %s:\n%s\n%s", id, uplinkMTU, want, first, s.run("journalctl", "-u", "stellar", "-o", "short-precise"))
	}
}
