//go:build release

package integration

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/testx"
)

const (
	flowRounds    = 21
	firstHostPort = 20_000
	// grantFrom and grantTo are two networks with a grant for the measured port. The traffic stays in the first.
	grantFrom, grantTo = 1, 2
)

// nodeLoad is what each node of a benchmark has. Network 0 is `default`, and every fourth is internal.
type nodeLoad struct {
	networks, grants, ports, containers int
}

var realistic = nodeLoad{networks: 20, grants: 50, ports: 50, containers: 200}

func networkName(k int) string {
	if k == 0 {
		return "default"
	}
	return fmt.Sprint("net", k)
}

func isInternal(network int) bool { return network%4 == 3 }

// populate calls add for each container, with the host ports that it publishes. It calls halfway
// once in between: where rules are a list, what that adds has the average position.
func (l nodeLoad) populate(what string, add func(network int, ports []int), halfway func()) {
	total, next := scaled(l.containers), 0
	p := newProgress(what, total)
	for i := range total {
		if i == total/2 {
			halfway()
		}
		var ports []int
		if !isInternal(i%l.networks) && next < l.ports {
			ports = []int{firstHostPort + next}
			next++
		}
		add(i%l.networks, ports)
		p.done(i + 1)
	}
}

// publishLabel returns the value of stellar.io/publish for host ports.
func publishLabel(ports []int) string {
	var list []string
	for _, p := range ports {
		list = append(list, fmt.Sprintf("%d:80", p))
	}
	return strings.Join(list, ",")
}

// startCluster returns two nodes with the networks and grants, a tunnel and IPv6, and without containers.
func (l nodeLoad) startCluster(b *testing.B) []*node {
	b.Helper()
	lan := testx.NewLAN(b, 2)
	o := nodeOptions{mode: config.ModeBridge}
	nodes := []*node{newSiteNode(b, lan, 0, o), newSiteNode(b, lan, 1, o)}
	form(nodes)
	first := nodes[0]
	first.cli("cluster", "set", "ipv6=on", "--yes")
	each(b, "networks", l.networks-1, func(i int) error {
		_, err := first.run("network", "create", networkName(i+1), fmt.Sprint("--internal=", isInternal(i+1)))
		return err
	})
	measured := []string{fmt.Sprint("tcp/", flowPort), fmt.Sprint("udp/", flowPort)}
	each(b, "grants", l.grants, func(i int) error {
		from, to, port := i%l.networks, (i+1+i/l.networks)%l.networks, "tcp/5432"
		if i < len(measured) {
			from, to, port = grantFrom, grantTo, measured[i]
		}
		_, err := first.run("network", "allow", networkName(from), networkName(to), "--port", port)
		return err
	})
	first.followed(networkName(l.networks - 1))
	first.takes("direct", nodes[1])
	nodes[1].takes("direct", first)
	return nodes
}

// paths has a flow on one node and one across two.
type paths [2]flow

var pathNames = [2]string{"on one node", "across two nodes"}

// pathsOf takes two containers of each of two hosts.
func pathsOf(guests [2][2]guest) paths {
	return paths{guests[0][0].to(guests[0][1]), guests[0][0].to(guests[1][1])}
}

// byStellar starts a cluster, and attaches namespaces as CNI's ADD does. It returns the flows in a named network and in `default`.
func (l nodeLoad) byStellar(b *testing.B) (inNamed, inDefault paths) {
	b.Helper()
	var named, bridge [2][2]guest
	for i, n := range l.startCluster(b) {
		l.populate("containers on node "+n.name, func(network int, ports []int) { n.addGuest(network, ports) }, func() {
			named[i] = [2]guest{n.addGuest(grantFrom, nil), n.addGuest(grantFrom, nil)}
			bridge[i] = [2]guest{n.addGuest(0, nil), n.addGuest(0, nil)}
		})
	}
	return pathsOf(named), pathsOf(bridge)
}

func (n *node) addGuest(network int, ports []int) guest {
	n.t.Helper()
	p := guest{ns: testx.NewNetNS(n.t)}
	if err := n.ask(func(ctx context.Context, c *client.Client) error {
		result, err := c.AddAttachment(ctx, api.AttachmentSpec{
			Attachment:     api.Attachment{Network: "bench", ContainerID: p.ns.Name, Ifname: "eth0", NetNS: p.ns.Path},
			StellarNetwork: networkName(network), Publish: publishLabel(ports),
		})
		p.addr = result.Address.Addr()
		return err
	}); err != nil {
		n.t.Fatalf("%v\n%s", err, n.tail())
	}
	return p
}

// The sides of benchRealistic, as they are named in its rows.
const (
	sideNamed   = "in a named network"
	sideBridge  = "in default, on the bridge"
	sidePlugins = "CNI's plugins"
	sideVXLAN   = "CNI's plugins and VXLAN"
)

type side struct {
	name string
	paths
}

// benchRealistic measures the realistic node beside CNI's plugins.
func benchRealistic(b *testing.B, t *table) {
	named, bridge := realistic.byStellar(b)
	plugins, vxlan := byPlugins(b)
	sides := []side{{sideNamed, named}, {sideBridge, bridge}, {sidePlugins, plugins}, {sideVXLAN, vxlan}}
	for _, m := range []flowMeasure{smallPackets, tcpStream, roundTrips, connections} {
		compareSides(b, t, m, 0, sides[:len(sides)-1]) // one node needs no VXLAN
		compareSides(b, t, m, 1, sides)
	}
}

// sideResults are the samples of one measure on one path, by side.
type sideResults struct {
	table   *table
	what    string // begins the names of the rows
	inverse bool   // the samples are times
	samples map[string]samples
}

// measureSides measures the sides in turns, and adds a row for each.
func measureSides(b *testing.B, t *table, prefix string, rounds int, m flowMeasure, path int, sides []side) sideResults {
	var measures []func() float64
	for _, s := range sides {
		measures = append(measures, func() float64 { return s.paths[path].measure(b, m) })
	}
	r := sideResults{t, prefix + m.name + ", " + pathNames[path], m.unit == roundTrips.unit, map[string]samples{}}
	for i, result := range alternate(r.what, scaled(rounds), measures...) {
		r.samples[sides[i].name] = result
		t.spread(r.what+": "+sides[i].name, m.unit, result)
	}
	return r
}

// ratio adds the row that compares two sides. It is above 1 if own is faster.
func (r sideResults) ratio(own, other string) {
	over, under := r.samples[own], r.samples[other]
	if r.inverse {
		over, under = under, over
	}
	r.table.ratio(fmt.Sprintf("%s: %s / %s", r.what, own, other), over, under)
}

// compareSides adds the rows of one measure on one path.
func compareSides(b *testing.B, t *table, m flowMeasure, path int, sides []side) {
	results := measureSides(b, t, "", flowRounds, m, path, sides)
	for _, own := range []string{sideNamed, sideBridge} {
		results.ratio(own, sidePlugins)
		if results.samples[sideVXLAN] != nil {
			results.ratio(own, sideVXLAN)
		}
	}
}
