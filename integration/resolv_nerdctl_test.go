package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// checkResolvNerdctl: nerdctl mounts files of its own, asked or not. What its user asked for
// stays, and the rest is ours.
func checkResolvNerdctl(t *testing.T, b *node) {
	own := filepath.Join(b.folders, "own")
	if err := os.WriteFile(own, []byte("nameserver 192.0.2.77\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	const gateway, theirs = "nameserver 172.16.0.1\n", "nameserver 192.0.2.9\n"
	label := []string{"--net", "none", "-l", "stellar.io/network=true"}
	for _, tc := range []struct {
		name   string
		flags  []string
		has    []string
		hasNot string
	}{
		{"plain", label, []string{gateway, " plain"}, ""},
		{"hosts", append(label, "--add-host", "extra:192.0.2.8"), []string{gateway, " hosts ", "192.0.2.8"}, ""},
		{"dns", append(label, "--dns", "192.0.2.9"), []string{theirs, " dns "}, gateway},
		{"volume", append(label, "-v", own+":/etc/resolv.conf"), []string{"nameserver 192.0.2.77\n", " volume "}, gateway},
		{"off", append(label, "-l", "stellar.io/dns=false"), nil, "tellar"},
		{"cni", []string{"--net", "stellar"}, []string{gateway, " cni ", "# stellar"}, "<nerdctl>"},
	} {
		out := b.nerd(append(append([]string{"run", "--rm", "--pull=never", "--name", tc.name}, tc.flags...),
			"docker.io/stellar/busybox:test", "cat", "/etc/resolv.conf", "/etc/hosts")...)

		for _, want := range tc.has {
			if !strings.Contains(out, want) {
				t.Errorf("%s: no %q in\n%s", tc.name, want, out)
			}
		}
		if tc.hasNot != "" && strings.Contains(out, tc.hasNot) {
			t.Errorf("%s: %q is in\n%s", tc.name, tc.hasNot, out)
		}

	}
}
