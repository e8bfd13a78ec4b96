package forwards

import (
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
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// pinBed runs the planners of three nodes, with port 80 of the node server forwarded to the name web. Unless staysUp is
// set, each node passes its state through its file between two rounds, so that every test also covers restarts.
type pinBed struct {
	t       *testing.T
	dir     string
	cluster Directory // the replicated state
	hosts   []zone.Host
	started int
	added   ipam.Revision
	isNew   bool
	off     ipam.NodeID // a machine that does not answer
	routes  map[ipam.NodeID]Route
	states  map[ipam.NodeID]saved
	staysUp bool
	// While isCutOff is true, the listener's agent hears nothing from the other nodes, and believes in lastHeard. Visitors
	// still pass.
	isCutOff  bool
	lastHeard []zone.Host
}

func newPinBed(t *testing.T) *pinBed {
	b := &pinBed{t: t, dir: t.TempDir(), added: ipam.Revision{Index: 1}, states: map[ipam.NodeID]saved{}}
	for i, name := range []string{"server", "home", "attic"} {
		transit := netip.AddrFrom4([4]byte{10, 0, byte(i), 255})
		b.cluster.Machines = append(b.cluster.Machines, Machine{ID: ipam.NodeID(name), Name: name, Transit: transit, Level: ipam.Level})
	}
	port := ipam.ListenPort{Node: "server", Protocol: ipam.ProtocolTCP, Port: 80, Count: 1}
	b.cluster.Ports = []ipam.PortForward{{ListenPort: port, Network: "proxy", Target: "web", TargetPort: 80, TransitPort: 80}}
	return b
}

// host returns a new container, which is described as "NODE/PROJECT" and optional words. By default it is the service web
// in a connected network.
func (b *pinBed) host(description string) zone.Host {
	words := strings.Fields(description)
	node, projectName, _ := strings.Cut(words[0], "/")
	b.started++
	h := zone.Host{
		Addr: netip.AddrFrom4([4]byte{10, 1, byte(250 - b.started/256), byte(255 - b.started%256)}), Network: "proxy", Node: ipam.NodeID(node),
		Name: projectName + "-web-1", Owner: fmt.Sprint("moby/", words[0], "#", b.started), Project: projectName, Services: []string{"web"},
		Marks: zone.Marks{Connected: !slices.Contains(words, "managed"), ServiceByLabel: slices.Contains(words, "labelled")},
	}
	switch {
	case slices.Contains(words, "external"):
		h.Owner = strings.Replace(h.Owner, "moby", external.Namespace, 1)
		h.Name, h.Project, h.Services, h.Marks = "web", "", nil, zone.Marks{}
	case slices.Contains(words, "alias"):
		h.Project, h.Services, h.Aliases = "", nil, []string{"web"}
	case slices.Contains(words, "named"): // another service, with container_name: web
		h.Name, h.Services = "web", []string{"proxy"}
	case slices.Contains(words, "plain"): // docker run --name web
		h.Name, h.Project, h.Services = "web", "", nil
	case slices.Contains(words, "incomplete"):
		h.Name, h.Project, h.Services, h.Marks = "web", "", nil, zone.Marks{}
	}
	return h
}

func nameOf(h zone.Host) string {
	_, name, _ := strings.Cut(h.Owner, "/")
	name, _, _ = strings.Cut(name, "#")
	return name
}

// do applies steps such as "+home/blue" and "-home/blue", which start and stop a container, with a round after each.
// "=home/blue" completes the names of a running container, and "!home/blue" is `port add --pin home/blue`. "cut" and
// "heal" set isCutOff.
func (b *pinBed) do(steps ...string) {
	for _, step := range steps {
		b.apply(step)
		b.round()
	}
}

func (b *pinBed) apply(step string) {
	switch {
	case step == "cut" || step == "heal":
		b.isCutOff, b.lastHeard = step == "cut", slices.Clone(b.hosts)
		return
	case step[0] == '!':
		b.pin(step[1:])
		return
	}
	h := b.host(step[1:])
	switch i := b.find(nameOf(h)); step[0] {
	case '+':
		b.hosts = append(b.hosts, h)
	case '-':
		b.hosts = slices.Delete(b.hosts, i, i+1)
	case '=':
		h.Addr, h.Owner = b.hosts[i].Addr, b.hosts[i].Owner
		b.hosts[i] = h
	}
}

// find returns the index of a running container in b.hosts, or -1.
func (b *pinBed) find(name string) int {
	return slices.IndexFunc(b.hosts, func(h zone.Host) bool { return nameOf(h) == name })
}

func (b *pinBed) pin(selector string) {
	targets := b.states["server"].Directory.Select(b.cluster.Ports[0], selector)
	if len(targets) != 1 {
		b.t.Fatalf("--pin %s selects %v", selector, targets)
	}
	b.cluster.Ports[0].Pin, b.cluster.Ports[0].PinChosen = targets[0], true
}

// restart passes a node's state through its file.
func (b *pinBed) restart(node ipam.NodeID) {
	file := filepath.Join(b.dir, string(node))
	data, err := json.Marshal(b.states[node])
	if err == nil {
		err = os.WriteFile(file, data, 0o600) // Keeper.save would wait for the disk.
	}
	if err != nil {
		b.t.Fatal(err)
	}
	b.states[node] = New(node, file, "boot", slog.New(slog.DiscardHandler)).state
}

// round lets each node plan, and then lets the listener adopt the other nodes' reports.
func (b *pinBed) round() {
	b.routes = map[ipam.NodeID]Route{}
	var open []question
	for _, m := range b.cluster.Machines {
		all := b.plan(m.ID, nil)
		open = append(open, b.states[m.ID].Directory.questions(m.ID, all)...)
	}
	if b.isCutOff {
		return
	}
	reports := map[question]Report{}
	for _, q := range open {
		d := b.states[q.node].Directory
		h := d.HistoryOf(q.port.ListenPort)
		var report Report
		if d.ByID(q.node).Level >= ipam.ChosenPinLevel {
			report.Pin, report.Former = h.Pin, h.Former
		}
		report.Container = b.routes[q.node].Container.Owner
		reports[q] = report
	}
	b.plan("server", reports)
}

func (b *pinBed) plan(node ipam.NodeID, reports map[question]Report) []Route {
	last, d, hosts := b.states[node], b.cluster, b.hosts
	d.Ports = slices.Clone(d.Ports)
	for _, f := range d.Ports {
		d.Histories = append(d.Histories, History{Port: f.ListenPort, Added: b.added})
	}
	d.inherit(last.Directory)
	if b.isCutOff && node == "server" {
		own := slices.DeleteFunc(slices.Clone(b.hosts), func(h zone.Host) bool { return h.Node != node })
		hosts = append(own, slices.DeleteFunc(slices.Clone(b.lastHeard), func(h zone.Host) bool { return h.Node == node })...)
	}
	d.SetHosts(hosts)
	d.Histories = d.withReports(reports)
	p := Planner{Directory: d, Self: node, Last: last.Spec, Monitor: func() monitor.Snapshot { return monitor.Snapshot{b.off: {State: monitor.Dead}} }}
	for _, peer := range d.Machines {
		p.Peers = append(p.Peers, routes.Peer{Subnet: netip.PrefixFrom(peer.Transit, 24).Masked(), Path: routes.Direct})
	}
	next := saved{Directory: d, Boot: "boot"}
	var all []Route
	next.Spec, all, next.Directory.Histories = p.pinAndPlan(func(ipam.ListenPort) bool { return b.isNew })
	if len(all) > 0 {
		b.routes[node] = all[len(all)-1]
	}
	b.states[node] = next
	if !b.staysUp {
		b.restart(node)
	}
	return all
}

// replicate commits the listener's pins, and returns how many there were.
func (b *pinBed) replicate() int {
	if b.isCutOff {
		return 0
	}
	due := b.states["server"].Directory.unreplicatedPins("server")
	for _, c := range due {
		i := slices.IndexFunc(b.cluster.Ports, func(f ipam.PortForward) bool { return f.ListenPort == c.Port })
		b.cluster.Ports[i].Pin = c.Target
	}
	b.round()
	return len(due)
}

// restore gives the nodes the replicated state without their files.
func (b *pinBed) restore() {
	b.states, b.isNew = map[ipam.NodeID]saved{}, false
	b.round()
}

// reached returns the container that a visitor of the newest port reaches, or "".
func (b *pinBed) reached() string {
	if r := b.routes["server"]; r.Problem.Code == "" {
		return nameOf(b.routes[r.Machine.ID].Container.Host)
	}
	return ""
}

func (b *pinBed) want(want string) {
	b.t.Helper()
	if got := b.reached(); got != want {
		b.t.Fatalf("a visitor reaches %q, want %q; the listener says: %s", got, want, b.routes["server"].Problem.Message)
	}
}

// wantReturned checks the selectors of the present and the former target in the listener's finding; "" stands for no finding.
func (b *pinBed) wantReturned(want string) {
	b.t.Helper()
	present, former, _ := b.states["server"].Directory.Returned(b.cluster.Ports[0])
	if got := strings.TrimSpace(present.Selector + " " + former.Selector); got != want {
		b.t.Fatalf("the finding offers %q, want %q", got, want)
	}
}

// play runs the steps of a script. Besides those of do, ">home/blue" calls want, and "?attic home" calls wantReturned.
func (b *pinBed) play(script string, hasLeader bool) {
	b.t.Helper()
	for step := range strings.SplitSeq(script, ", ") {
		switch step[0] {
		case '>':
			b.want(step[1:])
		case '?':
			b.wantReturned(step[1:])
		default:
			b.do(step)
			if hasLeader {
				b.replicate()
			}
		}
	}
}
