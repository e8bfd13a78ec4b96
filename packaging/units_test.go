package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/config"

	"github.com/google/go-cmp/cmp"
)

// TestAgentUnitCanRunDNS: the agent starts a DNS server while stellar-dns.service is stopped, so
// its unit permits what that unit does.
func TestAgentUnitCanRunDNS(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"CapabilityBoundingSet", "RestrictAddressFamilies"} {
		agent := setting(t, "systemd/stellar.service", key)
		for _, needed := range setting(t, "systemd/stellar-dns.service", key) {
			if !slices.Contains(agent, needed) {
				t.Errorf("%s of stellar.service lacks %s", key, needed)
			}
		}
	}
}

// TestDockerWaitsOnlyOnce guards the settings that keep Docker from waiting for each restart of a broken agent.
// TestBootWithBrokenAgent shows their effect.
func TestDockerWaitsOnlyOnce(t *testing.T) {
	t.Parallel()
	const agent, online = "systemd/stellar.service", "systemd/stellar-online.service"
	for _, tt := range []struct{ unit, key, want string }{
		{agent, "Before", "containerd.service"},
		{online, "Before", "docker.service"},
		{online, "After", "network-online.target stellar.service"},
		{online, "RemainAfterExit", "yes"},
		{online, "ConditionPathExists", ""},
	} {
		if got := strings.Join(setting(t, tt.unit, tt.key), " "); got != tt.want {
			t.Errorf("%s has %s=%s, want %q", tt.unit, tt.key, got, tt.want)
		}
	}
}

// setting returns the words of all lines of a unit that set key, sorted.
func setting(t *testing.T, unit, key string) (words []string) {
	t.Helper()
	text, err := os.ReadFile(unit)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if list, ok := strings.CutPrefix(line, key+"="); ok {
			words = append(words, strings.Fields(list)...)
		}
	}
	slices.Sort(words)
	return words
}

// TestUnitAddressFamilies: each unit permits the socket families that its documented settings
// need, and no others.
func TestUnitAddressFamilies(t *testing.T) {
	t.Parallel()
	want := map[string][]string{
		"stellar.service":        {"AF_INET", "AF_INET6", "AF_NETLINK", "AF_PACKET", "AF_UNIX"},
		"stellar-dns.service":    {"AF_INET", "AF_INET6", "AF_UNIX"},
		"stellar-online.service": {"AF_UNIX"},
	}
	units, err := filepath.Glob("systemd/*.service")
	if err != nil {
		t.Fatal(err)
	}
	got := map[string][]string{}
	for _, unit := range units {
		got[filepath.Base(unit)] = setting(t, unit, "RestrictAddressFamilies")
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("RestrictAddressFamilies (-want +got):\n%s", diff)
	}
}

// TestUpgradeKeepsIgnoringDocker: an upgrade replaces an unchanged file by the new default, which watches Docker.
func TestUpgradeKeepsIgnoringDocker(t *testing.T) {
	t.Parallel()
	const earlier = `ignore-namespaces = ["k8s.io", "moby", "buildkit"]`
	for _, script := range []string{"deb/preinst", "rpm/pre"} {
		for before, want := range map[string]bool{earlier: true, config.DefaultFile(): false} {
			dest := t.TempDir()
			cmd := exec.Command("sh", "-ec", `file=$DESTDIR/etc/stellar/config.toml; mkdir -p "${file%/*}"; echo "$1" >"$file"
				sed "s|=/etc/stellar|=$DESTDIR/etc/stellar|" "$0" | sh -s upgrade 1; echo "$2" >"$file"; ./setup adopt; cat "$file"*`, script, before, config.DefaultFile())
			cmd.Env = append(os.Environ(), "DESTDIR="+dest)
			if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "\n"+earlier+"\n") != want {
				t.Errorf("%s, from %.50q: %v\n%s", script, before, err, out)
			}
		}
	}
}
