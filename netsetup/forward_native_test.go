package netsetup

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/nftsave"
)

// nativeFilter is a table filter that iptables refuses to list. Each form of rule bans one container.
const nativeFilter = `table ip filter {
	chain banned { ip saddr 172.16.0.7 reject; }
	chain FORWARD { type filter hook forward priority 0;
		ct state established,related accept
		meta l4proto tcp ct original proto-dst 8080 ct status dnat accept
		jump banned
		ip saddr { 172.16.0.8, 172.16.1.8 } log drop
		tcp dport 23 log
		ip saddr vmap { 172.16.0.9 : drop }
		limit rate 1/minute log
		counter reject comment "the default"
	}
}`

// TestForwardInNativeTable checks that Stellar's exception comes after the user's bans in a table that nft has written.
func TestForwardInNativeTable(t *testing.T) {
	t.Parallel()
	need.Programs(t, "iptables-nft", "nft")
	b := newBed(t)
	b.host.Run(t, "nft", nativeFilter)
	if out, err := b.host.Output("iptables-nft", "-S"); err == nil {
		t.Fatalf("this test needs a table that iptables cannot list:\n%s", out)
	}
	list := func() string { return b.host.Run(t, "nft", "--stateless", "--handle", "list table ip filter") }
	original := list()

	b.ensure()
	mustPing(t, b.attach("172.16.0.2"), "192.0.2.254")
	for _, banned := range []string{"172.16.0.7", "172.16.0.8", "172.16.0.9"} {
		if _, err := b.attach(banned).output("ping", "-n", "-c", "1", "-W", "0.3", "192.0.2.254"); err == nil {
			t.Errorf("the exception overrides the user's rule for %s", banned)
		}
	}
	written := list()
	if strings.Index(written, "jump STELLAR") > strings.Index(written, "limit rate") {
		t.Errorf("accepted packets are logged as denied:\n%s", written)
	}
	b.ensure()
	if again := list(); again != written {
		t.Errorf("a second Ensure has rewritten the rules:\n%s", again)
	}

	if err := b.n.Cleanup(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left := list(); left != original {
		t.Errorf("the table after Cleanup:\n%s\nwant:\n%s", left, original)
	}
}

// TestForwardAfterNftReload saves and loads Docker's rules with nft. The next process must still repair the exception.
func TestForwardAfterNftReload(t *testing.T) {
	t.Parallel()
	need.Programs(t, "iptables-nft", "nft")
	b := newBed(t)
	b.host.Run(t, "sh", "-ec", `iptables-nft -P FORWARD DROP
		iptables-nft -N DOCKER-USER
		iptables-nft -A DOCKER-USER -j RETURN
		iptables-nft -A FORWARD -j DOCKER-USER
		iptables-nft -A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
		iptables-nft -t raw -A PREROUTING -m addrtype --src-type BROADCAST -j DROP`)
	b.ensure()
	c := b.attach("172.16.0.2")

	if err := nftsave.Load(b.host, "flush ruleset\n"+nftsave.Save(t, b.host)); err != nil {
		t.Fatal(err)
	}
	b.host.Run(t, "nft", "flush chain ip filter STELLAR")
	if err := b.network().Ensure(t.Context()); err != nil {
		t.Fatal(err)
	}
	mustPing(t, c, "192.0.2.254")

	// The jump must move when a new first rule makes it unreachable.
	b.host.Run(t, "nft", "insert rule ip filter DOCKER-USER return")
	b.ensure()
	mustPing(t, c, "192.0.2.254")
	if got := b.host.Run(t, "iptables-nft", "-S", "DOCKER-USER"); strings.Count(got, "-j STELLAR\n") != 1 {
		t.Errorf("want one jump to STELLAR:\n%s", got)
	}
}
