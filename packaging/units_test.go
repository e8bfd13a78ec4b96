package packaging

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestUnitAddressFamilies: each unit permits the socket families that its documented settings
// need, and no others.
func TestUnitAddressFamilies(t *testing.T) {
	t.Parallel()
	want := map[string][]string{
		"stellar.service":     {"AF_INET", "AF_INET6", "AF_NETLINK", "AF_PACKET", "AF_UNIX"},
		"stellar-dns.service": {"AF_INET", "AF_INET6", "AF_UNIX"},
	}
	units, err := filepath.Glob("systemd/*.service")
	if err != nil {
		t.Fatal(err)
	}
	got := map[string][]string{}
	for _, unit := range units {
		text, err := os.ReadFile(unit)
		if err != nil {
			t.Fatal(err)
		}
		var families []string
		for line := range strings.Lines(string(text)) {
			if list, ok := strings.CutPrefix(line, "RestrictAddressFamilies="); ok {
				families = append(families, strings.Fields(list)...)
			}
		}
		slices.Sort(families)
		got[filepath.Base(unit)] = families
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("RestrictAddressFamilies (-want +got):\n%s", diff)
	}
}
