package node

import (
	"log/slog"
	"slices"
	"testing"
)

func TestHostSearchIsRemembered(t *testing.T) {
	t.Parallel()
	dir, lan, static := t.TempDir(), []string{"lan.test"}, []string{"static.test"}
	for _, start := range []struct {
		name          string
		hasAddress    bool
		present, want []string
	}{
		{"with DHCP's domain", true, lan, lan},
		{"before DHCP", false, nil, lan},
		{"before DHCP, with a static domain", false, static, static},
		{"before DHCP again", false, nil, lan},
		{"DHCP gives no domain any more", true, nil, nil},
		{"before DHCP, afterwards", false, nil, nil},
	} {
		search := rememberSearch(dir, start.hasAddress, func() []string { return start.present }, slog.New(slog.DiscardHandler))
		if got := search(); !slices.Equal(got, start.want) {
			t.Errorf("%s: the domains are %q, want %q", start.name, got, start.want)
		}
	}
}
