package portadmin

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/ipam"
)

// proxyPort returns a Directory in which port 443 of the node server is forwarded to the name traefik in network proxy.
func proxyPort(t *testing.T) forwards.Directory {
	t.Helper()
	port, err := parseForward("server", "443", "traefik")
	if err != nil {
		t.Fatal(err)
	}
	port.Network, port.AllowFrom = "proxy", "203.0.113.7/32"
	d := forwards.Directory{Ports: []ipam.PortForward{port}, Histories: []forwards.History{{Port: port.ListenPort}}}
	for _, name := range []string{"server", "home", "attic"} {
		d.Machines = append(d.Machines, forwards.Machine{ID: ipam.NodeID(name), Name: name, Level: ipam.Level})
	}
	return d
}

// traefiks returns a service traefik for each description of the form "NODE PROJECT NETWORK".
func traefiks(descriptions ...string) (hosts []zone.Host) {
	for i, description := range descriptions {
		words := strings.Fields(description)
		hosts = append(hosts, zone.Host{
			Addr: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), Node: ipam.NodeID(words[0]), Project: words[1], Network: words[2],
			Owner: "moby/" + words[1], Name: words[1] + "-traefik-1", Services: []string{"traefik"}, Marks: zone.Marks{Connected: true},
		})
	}
	return hosts
}

func traefikOf(node, project string) ipam.PortTarget {
	return ipam.PortTarget{Node: node, Project: project, Service: "traefik", Connected: true}
}

// pinFix returns the fix that pins the port of proxyPort to a project's service.
func pinFix(node, project, network, selector string) string {
	return "to pin the port to service traefik of project " + project + " on node " + node +
		", type on node server: `stellar port add 443/tcp traefik:443 --network " + network + " --node server --pin " + selector + "`"
}

func TestNamesakeFinding(t *testing.T) {
	t.Parallel()
	d := proxyPort(t)
	d.SetHosts(traefiks("home edge proxy", "home a;b proxy", "attic lan proxy"))
	f, choices := Describe(d.Ports[0]), d.Choices(d.Ports[0])
	if found := namesakeFinding(f, choices[:1]); found.Code != "" {
		t.Errorf("a unique target gets the warning %+v", found)
	}
	fixes := []string{pinFix("home", "edge", "proxy", "home/edge"), pinFix("home", "a;b", "proxy", "'home/a;b'"), pinFix("attic", "lan", "proxy", "attic")}
	want := strings.ReplaceAll(strings.Join(fixes, "; or "), "on node server: ", "")
	if got := hint.Checked(namesakeFinding(f, choices).Mend); got != want {
		t.Errorf("the fix is %q, want %q", got, want)
	}
}

func TestClosedPortNamesItsCause(t *testing.T) {
	t.Parallel()
	const (
		pinned   = "the port is pinned to service traefik of project edge on node home, which does not run in network proxy"
		unpinned = "no running container is called traefik in network proxy"
		running  = "; running under that name: service traefik of project "
		start    = "start service traefik of project edge on node home"
		keep     = "to keep the port's target, " + start
		removed  = "the port is pinned to service traefik of project edge on node shed, but that node is no longer a member"
	)
	edge := traefikOf("home", "edge")
	for _, tt := range []struct {
		name           string
		pin            ipam.PortTarget
		hosts          []zone.Host
		networkRemoved bool
		message, fix   string
	}{
		{name: "a stopped target", pin: edge, message: pinned, fix: start},
		{
			name: "a namesake on another machine", pin: edge, hosts: traefiks("attic lan proxy"),
			message: pinned + running + "lan on node attic", fix: keep + "; or " + pinFix("attic", "lan", "proxy", "attic"),
		},
		{
			name: "a renamed folder", pin: edge, hosts: traefiks("home stacks proxy"),
			message: pinned + running + "stacks on node home", fix: pinFix("home", "stacks", "proxy", "home") + "; or " + keep,
		},
		{
			name: "a renamed folder with its network", hosts: traefiks("home forge forge-default"), networkRemoved: true,
			message: unpinned + running + "forge on node home in network forge-default", fix: pinFix("home", "forge", "forge-default", "home"),
		},
		{
			name: "the target in another network", hosts: traefiks("home edge front"),
			message: unpinned + running + "edge on node home in network front", fix: pinFix("home", "edge", "front", "home"),
		},
		{name: "another network of another machine", pin: edge, hosts: traefiks("attic lan lan-default"), message: pinned, fix: start},
		{
			name: "a replaced machine", pin: traefikOf("shed", "edge"), hosts: traefiks("home edge proxy"),
			message: removed + running + "edge on node home", fix: pinFix("home", "edge", "proxy", "home"),
		},
		{
			name: "a removed machine", pin: traefikOf("shed", "edge"), message: removed,
			fix: "start the port's target, and then type on node server: `stellar port add 443/tcp traefik:443 --network proxy --node server --pin NODE`",
		},
	} {
		d := proxyPort(t)
		d.Ports[0].Pin, d.Histories[0].Present = tt.pin, edge
		d.SetHosts(tt.hosts)
		_, routes := forwards.Planner{Directory: d, Self: "server"}.Plan()
		found := withOtherTargets(d, routes[0], surroundings{hosts: tt.hosts, networkRemoved: tt.networkRemoved, server: "server"})
		if fix := hint.Checked(found.Mend); found.Message != tt.message || fix != tt.fix || found.Code != cause.PortForward {
			t.Errorf("%s: got\n%s\n%s\nwant\n%s\n%s", tt.name, found.Message, fix, tt.message, tt.fix)
		}
	}
}

func TestReturnFindingOffersBothTargets(t *testing.T) {
	t.Parallel()
	d := proxyPort(t)
	d.Histories[0].Present, d.Histories[0].Former = traefikOf("attic", "lan"), traefikOf("home", "edge")
	d.SetHosts(traefiks("home edge proxy", "attic lan proxy"))
	found := returnFinding(d, d.Ports[0], "server")
	want := pinFix("attic", "lan", "proxy", "attic") + "; or " + pinFix("home", "edge", "proxy", "home")
	if found.Code != cause.PortPin || hint.Checked(found.Mend) != want {
		t.Errorf("got %+v, want the fix %q", found, want)
	}
}

func TestReopenedPortKeepsItsPin(t *testing.T) {
	t.Parallel()
	f := proxyPort(t).Ports[0]
	f.Private, f.Pin = true, traefikOf("home", "edge")
	if got := reopenCommand(f, netip.MustParseAddr("198.51.100.1")); !strings.HasSuffix(got, " --pin home/edge") {
		t.Errorf("the command is %q", got)
	}
}
