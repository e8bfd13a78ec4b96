package host

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestBanListIsListedOnce counts the calls of the real nft that list a set's elements during one inspection.
func TestBanListIsListedOnce(t *testing.T) {
	need.Programs(t, "nft")
	ns := testx.NewNetNS(t)
	ns.Run(t, "nft", "table inet crowdsec { set bans { type ipv4_addr; elements = { 198.51.100.7 }; }; "+
		"chain input { type filter hook input priority 0; ip saddr @bans drop; }; }")
	dir := t.TempDir()
	calls := filepath.Join(dir, "calls")
	wrapper := "#!/bin/sh\necho \"$*\" >>" + calls + "\nexec " + findProgram("nft") + " \"$@\"\n"
	if err := os.WriteFile(filepath.Join(dir, "nft"), []byte(wrapper), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))

	var rules firewall.Ruleset
	err := ns.Do(func() (err error) {
		ctx := WithOneListing(t.Context())
		_, errIPv6 := filters(ctx, -1, "ip6")
		rules, err = filters(ctx, -1, "ip")
		return errors.Join(err, errIPv6)
	})
	listed, readErr := os.ReadFile(calls)
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	if whole := strings.Count(string(listed), "\n") - strings.Count(string(listed), "--terse"); whole != 1 {
		t.Errorf("nft has listed the elements %d times:\n%s", whole, listed)
	}
	call := firewall.Packet{In: "eth0", Src: netip.MustParseAddr("198.51.100.7"), Dst: netip.MustParseAddr("192.0.2.1")}
	if found := rules.Judge(firewall.Hook{Family: "ip", Name: "input"}, call); len(found) != 1 || found[0].Rule != "ip saddr @bans drop" || !found[0].IsBan {
		t.Errorf("the ban is not found: %+v", found)
	}
}
