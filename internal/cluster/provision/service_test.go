package provision

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/cluster/ssh"
	"stellar.io/stellar/internal/testx/sshd"
)

// fakeInit installs a systemctl and an rc-service that record their calls, and a stellar that answers after a start. It
// then creates the directory $1, which tells which init system runs.
const fakeInit = `cat >/usr/bin/stellar <<'END'
#!/bin/sh
test -e /run/started
END
cat >/run/fake <<'END'
#!/bin/sh
echo "${0##*/} $*" >>/run/calls
case " $* " in
*" stop "*) rm -f /run/started ;;
*) touch /run/started ;;
esac
END
chmod +x /usr/bin/stellar
rm -f /usr/sbin/rc-service /usr/bin/systemctl
install /run/fake /usr/bin/rc-service
install /run/fake /usr/bin/systemctl
mkdir -p "$1"`

// dialServer starts an ssh server with private system directories, and logs in as root.
func dialServer(t *testing.T) (Machine, *sshd.Server) {
	t.Helper()
	server := sshd.Start(t, sshd.Config{})
	for _, variable := range server.ClientEnv() {
		key, value, _ := strings.Cut(variable, "=")
		t.Setenv(key, value)
	}
	session, err := ssh.Dial(t.Context(), ssh.Config{Destination: "root@remote"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { session.Close() })
	return Machine{session}, server
}

func TestAgentIsManagedByTheRunningInitSystem(t *testing.T) {
	for _, tt := range []struct{ name, marker, start, stop string }{
		{"systemd", "/run/systemd/system", "systemctl start stellar\n", "systemctl stop stellar\n"},
		{"OpenRC", "/run/openrc/softlevel", "rc-service --quiet stellar start\n", "rc-service --quiet --ifstarted --nodeps stellar stop\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m, _ := dialServer(t)
			if _, err := m.Run(t.Context(), fakeInit, tt.marker); err != nil {
				t.Fatal(err)
			}
			facts, err := m.Inspect(t.Context(), "")
			if err != nil || !facts.hasInit() {
				t.Fatalf("the init system is not found: %+v, %v", facts, err)
			}
			if err := m.StartAgent(t.Context()); err != nil {
				t.Fatal(err)
			}
			for _, want := range []bool{true, false} {
				if changed, err := m.Configure(t.Context(), facts, "db", ""); err != nil || changed != want {
					t.Fatalf("Configure returns %t, %v; want %t", changed, err, want)
				}
			}
			calls, err := m.Run(t.Context(), `grep -q '^node-name = .db.' /etc/stellar/config.toml; cat /run/calls`)
			if want := tt.start + tt.stop + tt.start; err != nil || calls != want {
				t.Errorf("got %q, %v; want %q", calls, err, want)
			}
		})
	}
}

func TestConfigureNeedsAnInitSystem(t *testing.T) {
	m, _ := dialServer(t)
	_, err := m.Configure(t.Context(), Facts{Host: "remote", Running: true}, "db", "")
	wantError(t, "configure", err, "neither systemd nor OpenRC")
	if _, err := m.Run(t.Context(), `test ! -e /etc/stellar/config.toml`); err != nil {
		t.Errorf("the configuration was written: %v", err)
	}
}
