package forwards

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// pinBed runs the planners of three nodes, with port 80 of the node server forwarded to the name web. The project shop is
// split across home and attic. Unless staysUp is set, each node passes its state through its file between two rounds, so
// that every test also covers restarts.
type pinBed struct {
	t       *testing.T
	dir     string
	cluster Directory // the replicated state
	hosts   []zone.Host
	started int
	vpn     map[netip.Addr]bool // the containers whose default route is a VPN
	off     ipam.NodeID         // a machine that does not answer
	routes  map[ipam.NodeID]Route
	states  map[ipam.NodeID]saved
	updates []pinUpdate // of the listener's last round
	staysUp bool
	// While isCutOff is true, the listener's agent hears nothing from the other nodes, and believes in lastHeard. Visitors
	// still pass.
	isCutOff  bool
	lastHeard []zone.Host
}

func newPinBed(t *testing.T) *pinBed {
	b := &pinBed{t: t, dir: t.TempDir(), states: map[ipam.NodeID]saved{}, vpn: map[netip.Addr]bool{}}
	for i, name := range []string{"server", "home", "attic"} {
		transit := netip.AddrFrom4([4]byte{10, 0, byte(i), 255})
		b.cluster.Machines = append(b.cluster.Machines, Machine{ID: ipam.NodeID(name), Name: name, Transit: transit})
	}
	port := ipam.ListenPort{Node: "server", Protocol: ipam.ProtocolTCP, Port: 80, Count: 1}
	b.cluster.Ports = []ipam.PortForward{{ListenPort: port, Network: "proxy", Target: "web", TargetPort: 80, TransitPort: 80}}
	b.cluster.Splits = project.Splits{"shop": {"attic", "home"}}
	return b
}

// host returns a new container, which is described as "NODE/PROJECT" and optional words. By default it is that project's
// service web. Without a project, PROJECT only tells it from the node's other containers.
func (b *pinBed) host(description string) zone.Host {
	words := strings.Fields(description)
	has := func(word string) bool { return slices.Contains(words, word) }
	node, projectName, _ := strings.Cut(words[0], "/")
	b.started++
	h := zone.Host{
		Addr: netip.AddrFrom4([4]byte{10, 1, byte(250 - b.started/256), byte(255 - b.started%256)}), Network: "proxy", Node: ipam.NodeID(node),
		Name: projectName + "-web-1", Project: projectName, Services: []string{"web"},
	}
	namespace := "moby"
	switch {
	case has("external"):
		namespace, h.Name, h.Project, h.Services = external.Namespace, "web", "", nil
	case has("alias"):
		h.Project, h.Services, h.Aliases = "", nil, []string{"web"}
	case has("named"): // another service, with container_name: web
		h.Name, h.Services = "web", []string{"proxy"}
	case has("plain"): // docker run --name web
		h.Name, h.Project, h.Services = "web", "", nil
	case has("unmarked"): // a project's container whose service is replicated before its other names
		h.Name, h.Project = "web", ""
	}
	if has("labelled") {
		h.Services, h.ServiceByLabel = []string{"web"}, true
	}
	if has("relabelled") { // The label differs from the compose service.
		h.Services, h.Aliases, h.ServiceByLabel = []string{"site"}, []string{"web"}, true
	}
	for _, other := range []string{"default", "staging"} {
		if has(other) {
			namespace = other
		}
	}
	h.Owner, b.vpn[h.Addr] = fmt.Sprint(namespace, "/", words[0], "#", b.started), has("vpn")
	return h
}

func nameOf(h zone.Host) string {
	_, name, _ := strings.Cut(h.Owner, "/")
	name, _, _ = strings.Cut(name, "#")
	return name
}

// apply takes one step. "+home/blue" and "-home/blue" start and stop a container, and "!home/blue" pins the port to one.
// "cut" and "heal" set isCutOff, and "masquerade" sets that flag of the port.
func (b *pinBed) apply(step string) {
	switch {
	case step == "cut" || step == "heal":
		b.isCutOff, b.lastHeard = step == "cut", slices.Clone(b.hosts)
	case step == "masquerade":
		b.cluster.Ports[0].Masquerade = true
	case step[0] == '+':
		b.hosts = append(b.hosts, b.host(step[1:]))
	case step[0] == '-':
		i := b.find(strings.Fields(step[1:])[0])
		b.hosts = slices.Delete(b.hosts, i, i+1)
	case step[0] == '!':
		b.pin(b.hosts[b.find(step[1:])])
	}
}

// find returns the index of a running container in b.hosts, or -1.
func (b *pinBed) find(name string) int {
	return slices.IndexFunc(b.hosts, func(h zone.Host) bool { return nameOf(h) == name })
}

// pin pins the port to a container, with the selector that a fix would print.
func (b *pinBed) pin(h zone.Host) {
	d, f := b.cluster, b.cluster.Ports[0]
	d.SetHosts(b.hosts)
	selector := d.Owners().ChoiceOf(&h, slices.DeleteFunc(slices.Clone(d.Hosts), func(o zone.Host) bool { return !hasName(o, f) })).Selector
	selected := d.Select(f, selector)
	if len(selected) != 1 || !selected[0].IsSame(d.TargetOf(h)) {
		b.t.Fatalf("--pin %s selects %v, want %s", selector, selected, d.TargetOf(h))
	}
	b.cluster.Ports[0].PortPin = ipam.PortPin{Pin: selected[0].NameOwner}
}

// restart passes a node's state through its file.
func (b *pinBed) restart(node ipam.NodeID) {
	data, err := json.Marshal(b.states[node])
	if err != nil {
		b.t.Fatal(err)
	}
	b.start(node, data)
}

// start starts a node with the given content of its file.
func (b *pinBed) start(node ipam.NodeID, data []byte) {
	file := filepath.Join(b.dir, string(node))
	if err := os.WriteFile(file, data, 0o600); err != nil { // Keeper.save would wait for the disk.
		b.t.Fatal(err)
	}
	b.states[node] = New(node, file, "boot", slog.New(slog.DiscardHandler)).state
}

// round lets each node plan.
func (b *pinBed) round() {
	b.routes = map[ipam.NodeID]Route{}
	for _, m := range b.cluster.Machines {
		p := b.planner(m.ID)
		spec, all := p.Plan()
		if len(all) > 0 {
			b.routes[m.ID] = all[0]
		}
		if m.ID == "server" {
			b.updates = p.pinUpdates(all)
		}
		b.states[m.ID] = saved{Directory: p.Directory, Spec: spec, Boot: "boot"}
		if !b.staysUp {
			b.restart(m.ID)
		}
	}
}

func (b *pinBed) planner(node ipam.NodeID) Planner {
	last, d, hosts := b.states[node], b.cluster, b.hosts
	d.Ports, d.Stored = slices.Clone(d.Ports), []Stored{{PortPin: d.Ports[0].PortPin, Added: ipam.Revision{Index: 1}}}
	d.inherit(last.Directory)
	if b.isCutOff && node == "server" {
		own := slices.DeleteFunc(slices.Clone(b.hosts), func(h zone.Host) bool { return h.Node != node })
		hosts = append(own, slices.DeleteFunc(slices.Clone(b.lastHeard), func(h zone.Host) bool { return h.Node == node })...)
	}
	d.SetHosts(hosts)
	p := Planner{Directory: d, Self: node, Last: last.Spec, Monitor: func() monitor.Snapshot { return monitor.Snapshot{b.off: {State: monitor.Dead}} }}
	p.Delivery = func(leases []netip.Addr, _ uint8) portforward.Delivery {
		return portforward.Delivery{Addr: leases[0], Lease: leases[0], Masquerade: b.vpn[leases[0]]}
	}
	for _, peer := range d.Machines {
		p.Peers = append(p.Peers, routes.Peer{Subnet: netip.PrefixFrom(peer.Transit, 24).Masked(), Path: routes.Direct})
	}
	return p
}

// replicate commits the listener's updates, as a leader would, and returns how many there were.
func (b *pinBed) replicate() int {
	if b.isCutOff {
		return 0
	}
	commands, err := withReports(b.t.Context(), b.report, b.updates)
	if err != nil {
		b.t.Fatal(err)
	}
	for _, c := range commands {
		if f := &b.cluster.Ports[0]; f.Pin == c.From {
			f.PortPin = ipam.PortPin{Pin: c.To, Masquerade: f.Masquerade || f.IsLegacy() && c.Masquerade}
		}
	}
	b.round()
	return len(commands)
}

func (b *pinBed) report(_ context.Context, node ipam.NodeID) (map[ipam.ListenPort]Report, error) {
	r := b.routes[node]
	report := Report{Masquerade: r.Masquerade}
	if r.Container.Owner != "" {
		report.Pin = r.Pin
	}
	return map[ipam.ListenPort]Report{r.ListenPort: report}, nil
}

// reached returns the container that a visitor reaches according to the nodes' Specs, or the zero Host.
func (b *pinBed) reached() zone.Host {
	to := b.states["server"].Spec.Listeners[0].Addr
	for _, m := range b.cluster.Machines {
		if targets := b.states[m.ID].Spec.Targets; m.Transit == to && len(targets) > 0 {
			to = targets[0].Addr
		}
	}
	if i := slices.IndexFunc(b.hosts, func(h zone.Host) bool { return h.Addr == to }); i >= 0 {
		return b.hosts[i]
	}
	return zone.Host{}
}

// play runs the steps of a script, with a round after each. Besides the steps of apply, ">home/blue" checks the container
// that a visitor reaches, and ">" checks that the port is closed.
func (b *pinBed) play(script string, hasLeader bool) {
	b.t.Helper()
	for step := range strings.SplitSeq(script, ", ") {
		if want, isCheck := strings.CutPrefix(step, ">"); isCheck {
			if got := nameOf(b.reached()); got != want {
				b.t.Fatalf("a visitor reaches %s, want %s; the listener says: %s", cmp.Or(got, "nothing"), cmp.Or(want, "nothing"), b.routes["server"].Problem.Message)
			}
			continue
		}
		b.apply(step)
		b.round()
		if hasLeader {
			b.replicate()
		}
	}
}
