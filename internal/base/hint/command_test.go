package hint

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFormat(t *testing.T) {
	t.Parallel()
	var (
		root     = Reader{Init: Systemd, Root: true, Sudo: "sudo"}
		member   = Reader{Init: Systemd, Sudo: "sudo"}
		noSudo   = Reader{Init: Systemd}
		alpine   = Reader{Init: OpenRC, Sudo: "doas"}
		noInit   = Reader{Root: true}
		recovery = Stop(Agent).Then(AsRoot("a", "b")).Then(Start(Agent))
	)
	for _, tt := range []struct {
		command Command
		reader  Reader
		want    string
	}{
		{recovery, root, "`systemctl stop stellar && a && b && systemctl start stellar`"},
		{recovery, member, "`sudo systemctl stop stellar && sudo a && sudo b && sudo systemctl start stellar`"},
		{recovery, noSudo, "as root, `systemctl stop stellar && a && b && systemctl start stellar`"},
		{recovery, alpine, "`doas rc-service stellar stop && doas a && doas b && doas rc-service stellar start`"},
		{recovery, noInit, "stop the service stellar, then `a && b`, then start the service stellar"},
		{recovery.On("node b"), member, "on node b: as root, stop the service stellar, then `a && b`, then start the service stellar"},
		{Restart(Agent).On("node b"), root, "on node b: restart the service stellar"},
		{Restart(Agent).Elsewhere(), alpine, "restart the service stellar"},
		{Run("stellar check").On("every node"), member, "on every node: `stellar check`"},
		{Run("docker stop db").Then(Reload("ufw")), member, "`docker stop db && sudo systemctl reload-or-restart ufw`"},
		{Reload("ufw"), alpine, "`doas rc-service ufw restart`"},
		{Status(Agent), member, "`systemctl status stellar`"},
		{Status(Agent), alpine, "`rc-service stellar status`"},
		{Status(Agent), noInit, "`pgrep -a stellar`"},
		{Status(DNSServer), alpine, "`pgrep -af 'dns serve'`"},
		{Restart(DNSServer), alpine, "end the process of Stellar's DNS server (the agent starts a new one)"},
		{EditUnit(Agent), alpine, "a drop-in for the systemd unit stellar"},
		{AgentLog(), member, "`sudo journalctl -u stellar -n 50`"},
		{AgentLog(), alpine, "`doas tail -n 50 /var/log/stellar.log`"},
		{AgentLog(), noInit, "the agent's output"},
		// Words within a command do not change how the later steps are printed.
		{Run("echo on eth0: down").Then(Restart(Agent)), root, "`echo on eth0: down && systemctl restart stellar`"},
	} {
		if got := tt.command.Format(tt.reader, "`"); got != tt.want {
			t.Errorf("for %+v:\n got %s\nwant %s", tt.reader, got, tt.want)
		}
	}
}

// rootWith returns a new directory in which the paths exist.
func rootWith(t *testing.T, paths ...string) string {
	t.Helper()
	root := t.TempDir()
	for _, path := range paths {
		if err := os.MkdirAll(filepath.Join(root, path), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestAnyUser(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		paths []string
		want  Reader
	}{
		{[]string{"run/systemd/system", "usr/bin/sudo", "usr/bin/doas"}, Reader{Init: Systemd, Sudo: "sudo"}},
		{[]string{"run/systemd/system"}, Reader{Init: Systemd, Root: true}},
		{[]string{"run/openrc/softlevel", "usr/bin/doas"}, Reader{Init: OpenRC, Sudo: "doas"}},
		{[]string{"run/systemd/seats", "usr/bin/systemctl"}, Reader{Root: true}},
	} {
		if got := anyUser(rootWith(t, tt.paths...)); got != tt.want {
			t.Errorf("with %v: got %+v, want %+v", tt.paths, got, tt.want)
		}
	}
}

func TestUserWhoTypedSudoIsNotRoot(t *testing.T) {
	t.Setenv("SUDO_UID", "1000")
	if ThisUser().Root {
		t.Error("the next command would be printed without sudo")
	}
}
