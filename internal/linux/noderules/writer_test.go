package noderules

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/linux/rules"
	"stellar.io/stellar/internal/testx"
)

func mustUpdate(t *testing.T, w *Writer, change func(*Node)) {
	t.Helper()
	if err := w.Update(change); err != nil {
		t.Fatal(err)
	}
}

// handles returns the kernel's handles of the objects of one kind, such as "set". An object that is recreated gets a new handle.
func handles(t *testing.T, ns *testx.NetNS, kind string) []string {
	t.Helper()
	found := regexp.MustCompile(kind+` .*\{ # handle \d+`).FindAllString(ns.Run(t, "nft", "-a", "list", "ruleset"), -1)
	if len(found) == 0 {
		t.Fatalf("the ruleset has no %s", kind)
	}
	return found
}

// TestUpdateInPlace changes one node into another. The result must equal a fresh ruleset, and the tables must not be replaced.
func TestUpdateInPlace(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	w := startWriter(t, ns, member())
	tables := handles(t, ns, "table")
	moreBridges, _, _ := withBridges(2)
	otherBridge := dockerHost()
	otherBridge.Docker.Bridges[0].Name = "br-stother"
	for _, next := range []Node{dockerHost(), moreBridges, otherBridge, listener(), containerdHost(), dockerHost(), relay(), listener(), member()} {
		next.ClusterIPv6 = false
		mustUpdate(t, w, func(n *Node) { *n = next })
		fresh := testx.NewNetNS(t)
		startWriter(t, fresh, next)
		expectSameRules(t, fresh, ns)
		if now := handles(t, ns, "table"); !slices.Equal(now, tables) {
			t.Fatalf("the tables were replaced: %q, were %q", now, tables)
		}
	}
}

// TestRestartKeepsSets: a second agent recovers the first agent's settings from the kernel, and recreates no set.
func TestRestartKeepsSets(t *testing.T) {
	t.Parallel()
	for _, first := range []Node{containerdHost(), relay()} {
		first.DiscoveryPins = []DiscoveryPin{{Client: "veth-proxy", Addr: addr("172.18.0.2"), Port: "veth-app", Container: "0123456789ab"}}
		ns, untouched := testx.NewNetNS(t), testx.NewNetNS(t)
		startWriter(t, ns, first)
		startWriter(t, untouched, first)
		sets := handles(t, ns, "(set|map)")
		installed, err := ReadInstalled(ns.FD, first.Host)
		if err != nil {
			t.Fatal(err)
		}
		installed.OwnDNS, installed.ClusterIPv6 = first.OwnDNS, first.ClusterIPv6
		startWriter(t, ns, installed.Node)
		expectSameRules(t, untouched, ns)
		if now := handles(t, ns, "(set|map)"); !slices.Equal(now, sets) {
			t.Errorf("sets were recreated:\n%q, were\n%q", now, sets)
		}
	}
}

// TestRefusedChangeFailsAlone: after the kernel has refused one change, a grant can still be revoked.
func TestRefusedChangeFailsAlone(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	w := startWriter(t, ns, containerdHost())
	overlapping := &Ingress{Allowed: []Allowance{
		{Sources: prefixes("10.0.0.0/8"), Networks: prefixes("10.208.0.0/22")}, {Sources: prefixes("10.1.0.0/16"), Networks: prefixes("10.208.0.0/22")},
	}}
	if err := w.Update(func(n *Node) { n.Ingress = overlapping }); !rules.IsRefusal(err) {
		t.Fatalf("the kernel has not refused overlapping ranges: %v", err)
	}
	mustUpdate(t, w, func(n *Node) { n.Networks.Grants = nil })
	revoked, want := containerdHost(), testx.NewNetNS(t)
	revoked.Networks.Grants = nil
	startWriter(t, want, revoked)
	expectSameRules(t, want, ns)
}

// TestRefusedChangeLeavesNoSets covers a change whose new interval sets the kernel accepts, but whose rules it refuses.
func TestRefusedChangeLeavesNoSets(t *testing.T) {
	t.Parallel()
	ns, want := testx.NewNetNS(t), testx.NewNetNS(t)
	w := startWriter(t, ns, member())
	startWriter(t, want, member())
	if err := w.Update(func(n *Node) { *n = refusedDockerHost() }); !rules.IsRefusal(err) {
		t.Fatalf("the kernel has not refused the rules: %v", err)
	}
	expectSameRules(t, want, ns)
}

// refusedDockerHost returns a node with a rule that exceeds the kernel's limit of 128 instructions.
func refusedDockerHost() Node {
	n := dockerHost()
	n.Docker.Bridges[0].Prefixes = slices.Repeat(n.Docker.Bridges[0].Prefixes, 100)
	return n
}

// TestStartWithoutRefusedFeature: if the kernel refuses the rules for managed bridges, the node starts without those bridges.
func TestStartWithoutRefusedFeature(t *testing.T) {
	t.Parallel()
	refused, reduced := refusedDockerHost(), dockerHost()
	reduced.Docker.Bridges = nil
	got, want := testx.NewNetNS(t), testx.NewNetNS(t)
	startWriter(t, got, refused)
	startWriter(t, want, reduced)
	expectSameRules(t, want, got)
}

// TestRepair: the Writer undoes other programs' changes, including those that it cannot undo in place.
func TestRepair(t *testing.T) {
	t.Parallel()
	ns, want := testx.NewNetNS(t), testx.NewNetNS(t)
	w := startWriter(t, ns, dockerHost())
	startWriter(t, want, dockerHost())
	for _, damage := range []string{
		"chain ip stellar forward { policy drop; }",
		"insert rule ip stellar forward ip saddr { 192.0.2.7, 192.0.2.9 } accept",
		"add element ip stellar members { 203.0.113.0/24 }",
		// An interrupted update leaves a rule that uses a set's temporary copy.
		"add set ip stellar members-next { type ipv4_addr; flags interval; }; add rule ip stellar allow-from ip saddr @members-next return; flush set ip stellar members",
		"flush map ip stellar bridge-chains",
		"flush map ip stellar bridge-chains; add element ip stellar bridge-chains { 10.223.0.0 . 10.223.63.255 : accept }",
		"add chain ip stellar extra { type filter hook input priority 0; }",
	} {
		t.Log(damage)
		ns.Run(t, "nft", damage)
		mustUpdate(t, w, func(*Node) {})
		expectSameRules(t, want, ns)
	}
}

// TestUnusedBridgeHasNoHooks: the bridge's source filter is hooked in with the first container, and stays afterwards.
func TestUnusedBridgeHasNoHooks(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	w := startWriter(t, ns, member())
	expectHooks := func(step string, err error, want bool) {
		t.Helper()
		if listed := ns.Run(t, "nft", "list table bridge stellar"); err != nil || strings.Contains(listed, " hook ") != want {
			t.Errorf("%s: %v\n%s", step, err, listed)
		}
	}
	expectHooks("a routed container", w.Admit("veth-a", endpoint("10.223.0.1", true)), false)
	expectHooks("a bridged container", w.Admit("veth-b", endpoint("10.208.0.2", false)), true)
	expectHooks("after its removal", w.Revoke("veth-b"), true)
	expectHooks("after the next change", w.Update(func(n *Node) { n.RedirectDNS = false }), true)
}

func TestParseTunnelTo(t *testing.T) {
	t.Parallel()
	for _, want := range prefixes("172.16.4.0/22", "172.31.240.64/26") {
		if got := parseTunnelTo(map[string]string{prefixKey(want): ""}); !slices.Equal(got, []netip.Prefix{want}) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestDefaultOnlyPrefix(t *testing.T) {
	t.Parallel()
	for other, want := range map[string]string{
		"10.0.0.0/8": "172.16.0.0/12", "172.31.0.0/24": "172.16.0.0/13", "172.17.0.0/16": "172.16.0.0/16", "172.16.4.0/24": "172.16.0.0/22",
	} {
		n := Node{Host: Host{Range: prefix("172.16.0.0/12"), Subnet: prefix("172.16.0.0/22")}, Networks: Networks{Named: []Network{{Prefix: prefix(other)}}}}
		if got := n.defaultOnlyPrefix(); got.String() != want {
			t.Errorf("beside %s: got %s, want %s", other, got, want)
		}
	}
}
