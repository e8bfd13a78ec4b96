package integration

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// installFirewalls does what installing the packages in $1 would, in a private mount namespace. $0 takes
// the changes. The packages in $2, if it is given, replace those of the same names.
const installFirewalls = `set -e
mkdir "$0"/etc "$0"/work
mount --make-rprivate /
mount -t overlay overlay -o lowerdir="${2:+$2/usr:}$1"/usr:/usr /usr
mount -t overlay overlay -o lowerdir="${2:+$2/etc:}$1"/etc:/etc,upperdir="$0"/etc,workdir="$0"/work /etc
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/log
cp -L /usr/share/ufw/*.rules /usr/share/ufw/ufw.conf /etc/ufw
touch ` + ownFoldersMarker + `
exec sleep infinity`

// firewalls is a root shell on a machine that has the real ufw and firewalld.
type firewalls struct {
	m   *node
	pid string // holds the mounts
}

// firewalld2 names the packages of Debian 13's firewalld, for installFirewalls.
const firewalld2 = "firewalld2"

// installFirewalls installs Debian 12's firewalls, and over them the named packages, if any.
func (m *node) installFirewalls(newer ...string) *firewalls {
	t := m.t
	t.Helper()
	need.Programs(t, "unshare", "nsenter", "python3", "dbus-daemon")
	holder := exec.Command("unshare", "-m", "sh", "-c", installFirewalls, t.TempDir(), testx.Unpacked(t, "firewalls"))
	for _, name := range newer {
		holder.Args = append(holder.Args, testx.Unpacked(t, name))
	}
	holder.Stderr = os.Stderr
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = holder.Process.Kill() // it may have failed
		_ = holder.Wait()         // the error is the signal
	})
	f := &firewalls{m: m, pid: strconv.Itoa(holder.Process.Pid)}
	wait.Until(t, "the firewalls are installed", func() error {
		_, err := os.Stat(f.path(ownFoldersMarker))
		return err
	})
	return f
}

func (f *firewalls) enter(command ...string) []string {
	return append([]string{"--target", f.pid, "--mount", "--"}, command...)
}

// path returns the name under which the test reaches a file of the machine.
func (f *firewalls) path(file string) string { return "/proc/" + f.pid + "/root" + file }

func (f *firewalls) sh(script string) string {
	f.m.t.Helper()
	return f.m.host.Run(f.m.t, "nsenter", f.enter("sh", "-ec", script)...)
}

// startFirewalld starts the daemon with its default zone, on a system bus of its own.
func (f *firewalls) startFirewalld() (stop func()) {
	f.m.t.Helper()
	f.sh("mkdir -p /run/dbus; rm -f /run/dbus/*; find /etc/firewalld/zones /etc/firewalld/policies -type f -delete")
	bus := writeConfig(f.m.t, `<busconfig><type>system</type><listen>unix:path=/run/dbus/system_bus_socket</listen>
		<policy context="default"><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>`)
	stopBus := f.m.background(f.m.host, "nsenter", f.enter("dbus-daemon", "--nofork", "--config-file="+bus)...)
	answers := func(command ...string) func() error {
		return func() error {
			_, err := f.m.host.Output("nsenter", f.enter(command...)...)
			return err
		}
	}
	f.m.eventually("the bus listens", answers("test", "-S", "/run/dbus/system_bus_socket"))
	stopDaemon := f.m.background(f.m.host, "nsenter", f.enter("firewalld", "--nofork", "--nopid")...)
	f.m.eventually("firewalld runs", answers("firewall-cmd", "--state"))
	return func() { stopDaemon(); stopBus() }
}

// recipe returns the first code block of a section of docs/firewalls.md, with the addresses of the tests.
func (m *node) recipe(section, prefixIPv6 string) string {
	m.t.Helper()
	page, err := os.ReadFile("../docs/firewalls.md")
	match := regexp.MustCompile("(?s)\n## " + section + "\n.*?```\\w*\n(.*?)```").FindSubmatch(page)
	if match == nil {
		m.t.Fatalf("docs/firewalls.md has no recipe for %s: %v", section, err)
	}
	return strings.NewReplacer(
		"sudo ", "",
		"10.64.0.0/12", "172.16.0.0/12",
		"192.0.2.0/24 }", "192.168.1.0/24, 198.51.100.0/24, 203.0.113.0/24, 198.18.0.0/24 }",
		"stellar-wg", m.wgName,
		"fd12:3456:789a::/96", prefixIPv6,
	).Replace(string(match[1]))
}

// rejectByLastRule is the firewall of some cloud images: its policies accept.
const rejectByLastRule = `iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
iptables -A INPUT -p icmp -j ACCEPT
iptables -A INPUT -i lo -j ACCEPT
iptables -A INPUT -j REJECT --reject-with icmp-host-prohibited
iptables -A FORWARD -j REJECT --reject-with icmp-host-prohibited
ip6tables -A FORWARD -j REJECT
`

// The rules that the tool ufw-docker appends to /etc/ufw/after.rules, in two parts. The first hands private sources back to
// Docker's rules. The second drops the connections that public sources open to containers.
const (
	ufwDockerReturns = `:DOCKER-USER - [0:0]
-A DOCKER-USER -j ufw-user-forward
-A DOCKER-USER -s 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16 -j RETURN
`
	ufwDockerDrops = `:ufw-docker-logging-deny - [0:0]
-A DOCKER-USER -p udp --sport 53 --dport 1024:65535 -j RETURN
-A DOCKER-USER -d 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16 -p tcp --syn -j ufw-docker-logging-deny
-A DOCKER-USER -d 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16 -p udp --dport 0:32767 -j ufw-docker-logging-deny
-A DOCKER-USER -j RETURN
-A ufw-docker-logging-deny -m limit --limit 3/min -j LOG
-A ufw-docker-logging-deny -j DROP
`
)

// appendToUfw adds rules of the table filter to those that ufw loads at its next start.
func (f *firewalls) appendToUfw(rules string) {
	f.m.t.Helper()
	f.sh("printf '*filter\n:ufw-user-forward - [0:0]\n%sCOMMIT\n' '" + rules + "' >>/etc/ufw/after.rules")
}
