package trace

import (
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/testx/fakehost"
)

var update = flag.Bool("update", false, "write the golden files anew")

func addr(s string) netip.Addr    { return netip.MustParseAddr(s) }
func block(s string) netip.Prefix { return netip.MustParsePrefix(s) }

// onHost and inside edit the snapshots of the host and of the container.
func onHost(f *Facts) fakehost.Namespace { return fakehost.Of(f.Host) }
func inside(f *Facts) fakehost.Namespace { return fakehost.Of(f.Container) }

// wrongMAC belongs to no interface.
const wrongMAC = "02:00:00:00:00:99"

func container(node, name, a string) api.TraceEnd {
	return api.TraceEnd{Kind: api.TraceContainer, Node: node, Namespace: "default", Container: name, Address: addr(a)}
}

func machine(node, a string) api.TraceEnd {
	return api.TraceEnd{Kind: api.TraceHost, Node: node, Address: addr(a)}
}

// healthy are the facts of node a, or b, of a way between a container of each.
func healthy(node string) *Facts {
	a, b, own, peer := "172.16.0", "172.16.4", "192.0.2.1", "192.0.2.2"
	f := &Facts{Node: node, Local: container("a", "a1", "172.16.0.2"), Remote: container("b", "b1", "172.16.4.2")}
	if node == "b" {
		a, b, own, peer = b, a, peer, own
		f.Local, f.Remote, f.Answering = f.Remote, f.Local, true
	}
	f.NextHop, f.HostIP, f.PeerSubnet, f.Subnet, f.Gateway = addr(peer), addr(own), block(b+".0/22"), block(a+".0/22"), addr(a+".1")
	f.Network, f.Masquerade, f.BridgeName = block("172.16.0.0/12"), true, "stellar0"
	f.Endpoint = Endpoint{Known: true, Up: true, State: "attached"}
	peerMAC := "52:54:00:00:00:" + f.Remote.Node + "0"
	f.Answers, f.Asked = []string{peerMAC}, true
	h := fakehost.New()
	h.AddLink("eth0", "device", "52:54:00:00:00:"+node+"0", own+"/24")
	h.AddLink("stellar0", "bridge", "02:75:00:00:00:"+node+"0", a+".1/22")
	h.AddRoute("0.0.0.0/0 via 192.0.2.254 dev eth0")
	h.AddRoute("172.16.0.0/12 type unreachable proto stellar")
	h.AddRoute(b + ".0/22 via " + peer + " dev eth0 proto stellar")
	h.SetNeighbour("eth0", peer, peerMAC, unix.NUD_REACHABLE)
	h.Filters = stellarTable(a + ".0/22")
	f.Host = h.Snapshot
	attach(f)
	return f
}

// attach creates the local container, and connects it to the bridge.
func attach(f *Facts) {
	name, own := f.Local.Container, f.Local.Address.String()
	f.PID, f.Ifname, f.HostIfname, f.MAC = 4711, "eth0", "veth"+name, "02:73:00:00:00:"+name
	h, c := onHost(f), fakehost.New()
	h.AddLink(f.HostIfname, "veth", "02:74:00:00:00:"+name)
	h.SetMaster(f.HostIfname, "stellar0")
	h.SetFDB(f.MAC, f.HostIfname)
	h.SetNeighbour("stellar0", own, f.MAC, unix.NUD_STALE)
	c.AddLink("eth0", "veth", f.MAC, own+"/22")
	c.AddRoute("0.0.0.0/0 via " + f.Gateway.String() + " dev eth0")
	c.SetNeighbour("eth0", f.Gateway.String(), h.Dev("stellar0").HardwareAddr.String(), unix.NUD_REACHABLE)
	f.Container = c.Snapshot
}

func nft(doc string) firewall.Ruleset {
	rs, err := firewall.ParseNFT([]byte(`{"nftables":[`+doc+`]}`), "", nil)
	if err != nil {
		panic(err)
	}
	return rs
}

// stellarTable masquerades what leaves the network.
func stellarTable(subnet string) firewall.Ruleset {
	p := block(subnet)
	return nft(fmt.Sprintf(`{"chain":{"family":"inet","table":"stellar","name":"postrouting","type":"nat","hook":"postrouting","prio":100,"policy":"accept"}},
		{"rule":{"family":"inet","table":"stellar","chain":"postrouting","handle":3,"expr":[
		{"match":{"op":"==","left":{"payload":{"protocol":"ip","field":"saddr"}},"right":{"prefix":{"addr":"%s","len":%d}}}},
		{"match":{"op":"!=","left":{"payload":{"protocol":"ip","field":"daddr"}},"right":{"prefix":{"addr":"172.16.0.0","len":12}}}},
		{"match":{"op":"!=","left":{"meta":{"key":"oifname"}},"right":"stellar0"}},{"masquerade":null}]}}`, p.Addr(), p.Bits()))
}

// dropping is a chain that drops everything at a hook.
func dropping(family, hook string) firewall.Ruleset {
	dev := ""
	if family == "netdev" {
		dev = `,"dev":["eth0"]`
	}
	return nft(fmt.Sprintf(`{"chain":{"family":"%s","table":"corp","name":"c","type":"filter","hook":"%s","prio":0,"policy":"drop"%s}}`, family, hook, dev))
}

// draw writes a trace as the command does, with the causes under it.
func draw(t api.Trace) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, h := range t.Hops {
		fmt.Fprintf(w, "%d\t%s\t%s\t%s %s\t%s\t%s\t%s\n", h.Hop, h.Direction, h.Node, h.What, h.Subject, h.State, h.Detail, h.Code)
	}
	w.Flush()
	if t.Cause != nil {
		fmt.Fprintf(&b, "cause: %s %s %s\n  %s\n", t.Cause.Code, t.Cause.Node, t.Cause.Subject, t.Cause.Mend)
	}
	for _, c := range t.Further {
		fmt.Fprintf(&b, "also: %s %s %s\n  %s\n", c.Code, c.Node, c.Subject, c.Mend)
	}
	if t.Unjudged != "" {
		fmt.Fprintf(&b, "unjudged: %s\n", t.Unjudged)
	}
	lines := strings.Split(b.String(), "\n")
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " ")
	}
	return strings.Join(lines, "\n")
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name+".golden")
	if *update {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (run with -update if that is meant):\n%s", name, diff)
	}
}

// TestWays draws every kind of way, healthy.
func TestWays(t *testing.T) {
	t.Parallel()
	for name, tr := range map[string]api.Trace{
		"across":   across(func(*Facts, *Facts) {}),
		"switched": switched(func(*Facts, *Facts) {}),
		"out":      wayOut(func(*Facts) {}),
		"own-host": ownHost(func(*Facts, *Facts) {}),
		"hosts":    hosts(),
	} {
		if tr.Cause != nil || tr.Unjudged != "" {
			t.Errorf("%s: %+v %s", name, tr.Cause, tr.Unjudged)
		}
		golden(t, name, draw(tr))
	}
}

// across is the way from a container of a to one of b, after change.
func across(change func(a, b *Facts)) api.Trace {
	a, b := healthy("a"), healthy("b")
	change(a, b)
	return Join(a.Local, b.Local, Side(a), Side(b), nil)
}

// switched is the way between two containers of a.
func switched(change func(a, b *Facts)) api.Trace {
	a, b := healthy("a"), healthy("a")
	b.Local, b.Host, b.Answering = container("a", "a2", "172.16.0.3"), a.Host, true
	attach(b)
	for f, other := range map[*Facts]*Facts{a: b, b: a} {
		f.SameNode, f.Switched, f.NextHop, f.PeerSubnet = true, true, netip.Addr{}, netip.Prefix{}
		f.Remote, f.RemoteIfname, f.RemoteMAC = other.Local, other.HostIfname, other.MAC
		inside(f).SetNeighbour("eth0", other.Local.Address.String(), other.MAC, unix.NUD_REACHABLE)
	}
	change(a, b)
	return Join(a.Local, b.Local, Side(a), Side(b), nil)
}

// wayOut is the way from a container of a to an address outside.
func wayOut(change func(*Facts)) api.Trace {
	f := healthy("a")
	f.Remote = api.TraceEnd{Kind: api.TraceOutside, Address: addr("198.51.100.1")}
	f.NextHop, f.PeerSubnet = netip.Addr{}, netip.Prefix{}
	onHost(f).SetNeighbour("eth0", "192.0.2.254", f.Answers[0], unix.NUD_REACHABLE)
	change(f)
	return Join(f.Local, f.Remote, Side(f), nil, nil)
}

// ownHost is the way from a container of a to a itself.
func ownHost(change func(a, b *Facts)) api.Trace {
	c, h := healthy("a"), healthy("a")
	for _, f := range []*Facts{c, h} {
		f.SameNode, f.NextHop, f.PeerSubnet = true, netip.Addr{}, netip.Prefix{}
	}
	h.Local, h.Remote, h.Container, h.Endpoint, h.Answering = machine("a", "192.0.2.1"), c.Local, nil, Endpoint{}, true
	c.Remote = h.Local
	h.Host, h.HostIfname, h.RemoteIfname = c.Host, "", c.HostIfname
	change(c, h)
	return Join(c.Local, h.Local, Side(c), Side(h), nil)
}

// hosts is the way from node a to node b.
func hosts() api.Trace {
	a, b := healthy("a"), healthy("b")
	a.Local, b.Local = machine("a", "192.0.2.1"), machine("b", "192.0.2.2")
	a.Remote, b.Remote = b.Local, a.Local
	for _, f := range []*Facts{a, b} {
		f.Container, f.Endpoint, f.PeerSubnet = nil, Endpoint{}, netip.Prefix{}
	}
	return Join(a.Local, b.Local, Side(a), Side(b), nil)
}

func TestNeedsSecondLook(t *testing.T) {
	t.Parallel()
	const secondMAC = "52:54:00:00:00:a9"
	addInterface := func(a *Facts) { onHost(a).AddLink("eth1", "device", secondMAC) }
	sendTo := func(b *Facts, mac string) {
		b.Answers = []string{mac}
		onHost(b).SetNeighbour("eth0", "192.0.2.1", mac, unix.NUD_REACHABLE)
	}
	for _, tt := range []struct {
		name string
		edit func(a, b *Facts)
		want bool // for a's side
	}{
		{"healthy", func(_, _ *Facts) {}, false},
		{"an unused interface", func(a, _ *Facts) { addInterface(a) }, false},
		{"b sends to a router", func(_, b *Facts) { sendTo(b, wrongMAC) }, false},
		{"b sends to another interface", func(a, b *Facts) { addInterface(a); sendTo(b, secondMAC) }, true},
		{"a knows that interface", func(a, b *Facts) { addInterface(a); sendTo(b, secondMAC); a.ArrivalMAC = secondMAC }, false},
		{"nobody answers ARP", func(a, _ *Facts) { a.Answers = nil }, true},
		{"ARP contradicts the entry", func(a, _ *Facts) { a.Answers = []string{wrongMAC} }, true},
		{"two machines answer ARP", func(a, _ *Facts) { a.Answers = append(a.Answers, wrongMAC) }, true},
	} {
		a, b := healthy("a"), healthy("b")
		tt.edit(a, b)
		if got := NeedsSecondLook(*Side(a), *Side(b)); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
	older := Side(healthy("a"))
	older.ArrivalMAC = ""
	if !NeedsSecondLook(*older, *Side(healthy("b"))) {
		t.Error("an older agent, which does not name the interface, is not asked again")
	}
}
