package forwards

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestReleasedForwards checks that the ports that release a5a7b7d8 stored keep their allow-lists after an upgrade, both in
// the directory and in the rules with which the listener resumes.
func TestReleasedForwards(t *testing.T) {
	t.Parallel()
	const node, boot = "b31f1ed303055371618eab786473c9bb", "60a09799-6cf2-41f3-8f27-8a73ef13ea74"
	k := New(node, filepath.Join("../../../testdata/raft/a5a7b7d8", File), boot, slog.New(slog.DiscardHandler))
	var got []string
	for _, f := range k.state.Directory.Ports {
		got = append(got, fmt.Sprintf("port %d to %s:%d admits %s", f.Port, f.Target, f.TargetPort, f.AllowFrom))
	}
	for _, l := range k.state.Spec.Listeners {
		got = append(got, fmt.Sprintf("rule %d to %s, restricted %t to %v", l.Ports.HostPort, l.Addr, l.Restricted, l.Clients))
	}
	want := []string{
		"port 8000 to shop-web-1:80 admits 203.0.113.0/24",
		"port 5001 to nas:5001 admits private",
		"port 2222 to shop-web-1:22 admits 192.0.2.0/24,198.51.100.7/32",
		"rule 8000 to 10.64.7.255, restricted true to [203.0.113.0/24]",
		"rule 5001 to 10.64.7.255, restricted true to [10.0.0.0/8 100.64.0.0/10 169.254.0.0/16 172.16.0.0/12 192.168.0.0/16]",
		"rule 2222 to 10.64.7.255, restricted true to [192.0.2.0/24 198.51.100.7/32]",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("forwarded ports (-want +got):\n%s", diff)
	}
}
