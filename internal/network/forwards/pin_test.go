package forwards

import (
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// pinBed runs the planners of three nodes, with port 80 of the node server forwarded to the name web. Each node passes its
// state through its file between two rounds, so every test also covers restarts.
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
}

func newPinBed(t *testing.T) *pinBed {
	b := &pinBed{t: t, dir: t.TempDir(), added: ipam.Revision{Index: 1}}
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
		Addr: netip.AddrFrom4([4]byte{10, 1, 0, byte(250 - b.started)}), Network: "proxy", Node: ipam.NodeID(node),
		Name: projectName + "-web-1", Owner: fmt.Sprint("moby/", words[0], "#", b.started), Project: projectName, Services: []string{"web"},
		Marks: zone.Marks{Connected: !slices.Contains(words, "managed"), ServiceByLabel: slices.Contains(words, "labelled")},
	}
	switch {
	case slices.Contains(words, "external"):
		h.Owner = strings.Replace(h.Owner, "moby", external.Namespace, 1)
		h.Name, h.Project, h.Services, h.Marks = "web", "", nil, zone.Marks{}
	case slices.Contains(words, "alias"):
		h.Project, h.Services, h.Aliases = "", nil, []string{"web"}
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
// "=home/blue" completes the names of a running container.
func (b *pinBed) do(steps ...string) {
	for _, step := range steps {
		h := b.host(step[1:])
		i := slices.IndexFunc(b.hosts, func(other zone.Host) bool { return nameOf(other) == nameOf(h) })
		switch step[0] {
		case '+':
			b.hosts = append(b.hosts, h)
		case '-':
			b.hosts = slices.Delete(b.hosts, i, i+1)
		case '=':
			h.Addr, h.Owner = b.hosts[i].Addr, b.hosts[i].Owner
			b.hosts[i] = h
		}
		b.round()
	}
}

func (b *pinBed) keeper(node ipam.NodeID) *Keeper {
	return New(node, filepath.Join(b.dir, string(node)), "boot", slog.New(slog.DiscardHandler))
}

func (b *pinBed) round() {
	b.routes = map[ipam.NodeID]Route{}
	for _, m := range b.cluster.Machines {
		k, d := b.keeper(m.ID), b.cluster
		for _, f := range d.Ports {
			d.Histories = append(d.Histories, History{Port: f.ListenPort, Added: b.added})
		}
		d.inherit(k.state.Directory)
		d.SetHosts(b.hosts)
		p := Planner{Directory: d, Self: m.ID, Last: k.state.Spec, Monitor: func() monitor.Snapshot { return monitor.Snapshot{b.off: {State: monitor.Dead}} }}
		for _, peer := range d.Machines {
			p.Peers = append(p.Peers, routes.Peer{Subnet: netip.PrefixFrom(peer.Transit, 24).Masked(), Path: routes.Direct})
		}
		next := saved{Directory: d, Boot: "boot"}
		var all []Route
		next.Spec, all, next.Directory.Histories = p.pinAndPlan(func(ipam.ListenPort) bool { return b.isNew })
		if len(all) > 0 {
			b.routes[m.ID] = all[len(all)-1]
		}
		b.save(k, next)
	}
}

func (b *pinBed) save(k *Keeper, next saved) {
	if err := k.save(next); err != nil {
		b.t.Fatal(err)
	}
}

// replicate commits the listener's pins, and returns how many there were.
func (b *pinBed) replicate() int {
	due := b.keeper("server").state.Directory.unreplicatedPins("server")
	for _, c := range due {
		i := slices.IndexFunc(b.cluster.Ports, func(f ipam.PortForward) bool { return f.ListenPort == c.Port })
		b.cluster.Ports[i].Pin = c.Target
	}
	b.round()
	return len(due)
}

// restore gives the nodes the replicated state without their files.
func (b *pinBed) restore() {
	b.dir, b.isNew = b.t.TempDir(), false
	b.round()
}

// want checks which container a visitor of the newest port reaches; "" stands for none.
func (b *pinBed) want(want string) {
	b.t.Helper()
	var got string
	if r := b.routes["server"]; r.Problem.Code == "" {
		got = nameOf(b.routes[r.Machine.ID].Container.Host)
	}
	if got != want {
		b.t.Fatalf("a visitor reaches %q, want %q; the listener says: %s", got, want, b.routes["server"].Problem.Message)
	}
}

func TestPortKeepsItsTarget(t *testing.T) {
	t.Parallel()
	// A step that begins with ">" names the container that a visitor must reach.
	for _, tt := range []struct {
		name, steps string
		pinned      bool
	}{
		{"an update beside a namesake", "+home/p, +attic/p, >home/p, -home/p, >, +home/p, >home/p", true},
		{"the namesake leaves again", "+home/p, +attic/p, -attic/p, -home/p, +attic/p, >", true},
		{"a namesake on the listener", "+home/p, +server/p, >home/p, -home/p, >", true},
		{"a move", "+home/p, -home/p, +attic/p, >attic/p, -attic/p, +server/q, >server/q", false},
		{"a move that was none", "+home/p, -home/p, +attic/p, +home/p, >home/p, -home/p, >", true},
		{"a move that was none, with an update", "+home/p, -home/p, +attic/p, -attic/p, +attic/p, +home/p, >home/p", true},
		{"the former target has the port back", "+home/p, -home/p, +attic/p, -attic/p, +home/p, +attic/p, >home/p", true},
		{"replicas", "+home/shop, +attic/shop, -home/shop, >attic/shop", false},
		{"a replica of a pinned target", "+home/shop, +server/p, +attic/shop, -home/shop, >attic/shop, -attic/shop, >", true},
		{"managed networks", "+home/p managed, +attic/q managed, -home/p, >attic/q", false},
		{"two projects on one machine", "+home/blue, +home/green, >home/blue, -home/blue, >, +home/blue, >home/blue", true},
		{"two projects on the listener", "+server/blue managed, +server/green managed, -server/blue, >", true},
		{"two projects in turns with the label", "+home/blue labelled, +home/green labelled, -home/blue, >home/green", false},
		{"the label on only the namesake", "+home/p, +attic/p labelled, -home/p, >", true},
		{"a move with the label", "+home/p labelled, +attic/p labelled, -home/p, >attic/p", false},
		{"the label is added later", "+home/blue, +home/green, -home/green, -home/blue, +home/blue labelled, -home/blue, +home/green labelled, >home/green", true},
		{"an alias on one machine", "+home/one alias, +home/two alias, -home/one, >home/two", false},
		{"an external service beside a container", "+home/p managed, +attic/nas external, -home/p, >", true},
		{"a container beside an external service", "+home/nas external, +home/p managed, -home/nas, >, +home/nas external, >home/nas", true},
	} {
		for _, hasLeader := range []bool{true, false} {
			t.Run(fmt.Sprint(tt.name, ", leader ", hasLeader), func(t *testing.T) {
				b := newPinBed(t)
				b.cluster.Splits = project.Splits{"shop": {"attic", "home"}}
				for step := range strings.SplitSeq(tt.steps, ", ") {
					if target, isCheck := strings.CutPrefix(step, ">"); isCheck {
						b.want(target)
					} else if b.do(step); hasLeader {
						b.replicate()
					}
				}
				b.replicate()
				if pin := b.cluster.Ports[0].Pin; (pin.Node != "") != tt.pinned {
					t.Errorf("the replicated pin is %+v", pin)
				}
			})
		}
	}
}

func TestPinHoldsWhileTheMachineIsOff(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.do("+home/p")
	b.off = "home"
	b.do("+attic/p")
	b.want("")
	b.off = ""
	b.round()
	b.want("home/p")
}

func TestNewReplicaIsNoNamesake(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.cluster.Splits = project.Splits{"shop": {"attic", "home"}}
	b.do("+home/shop", "+attic/shop incomplete", "=attic/shop")
	if b.replicate() != 0 {
		t.Errorf("the port is pinned to %s", b.cluster.Ports[0].Pin)
	}
}

func TestPinEndsWithThePort(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.do("+home/p", "+attic/p", "-home/p")
	b.want("")
	b.added.Index++ // The nodes miss the moment in which the port is removed.
	b.round()
	b.want("attic/p")
}

func TestRestoredPort(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.do("+home/blue", "+attic/p", "+home/green")
	b.restore()
	b.want("")
	b.do("-home/green", "-home/blue")
	b.want("")
	b.do("+server/p")
	b.want("server/p")

	b = newPinBed(t)
	b.do("+home/blue", "+server/p", "+home/green")
	b.replicate()
	b.restore()
	b.want("home/blue")
}

func TestNewPortChoosesAmongNamesakes(t *testing.T) {
	t.Parallel()
	add := func(b *pinBed) {
		port := b.cluster.Ports[0]
		port.Port, port.TransitPort, port.Pin = 443, 443, ipam.PortTarget{}
		b.cluster.Ports, b.isNew = append(b.cluster.Ports, port), true
		b.round()
	}
	for _, tt := range []struct {
		name, steps string
		off         ipam.NodeID
		want        string
	}{
		{"the target of another port", "+home/p, +attic/p", "", "home/p"},
		{"the listener's own container", "+home/p, +server/p, +attic/p", "", "server/p"},
		{"a machine that answers", "+home/p, +attic/p", "home", "attic/p"},
		{"two projects on one machine", "+home/blue, +home/green", "", "home/blue"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := newPinBed(t)
			b.do(strings.Split(tt.steps, ", ")...)
			b.off = tt.off
			add(b)
			b.want(tt.want)
			b.off = ""
			b.do("-" + tt.want)
			b.want("")
		})
	}
}

// downgrade makes the cluster look as the previous release left it: without marks, levels and histories.
func (b *pinBed) downgrade() {
	for i := range b.hosts {
		b.hosts[i].Marks = zone.Marks{}
	}
	for i, m := range b.cluster.Machines {
		b.cluster.Machines[i].Level = ipam.PortPinLevel - 1
		k := b.keeper(m.ID)
		old := k.state
		old.Directory.Histories, old.Directory.Machines = nil, b.cluster.Machines
		old.Directory.SetHosts(b.hosts)
		b.save(k, old)
	}
}

func (b *pinBed) upgrade() {
	for i := range b.cluster.Machines {
		b.cluster.Machines[i].Level = ipam.Level
	}
}

func TestUpgradeKeepsTheTarget(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.do("+home/p", "+attic/p")
	b.downgrade()
	b.round()
	b.want("home/p")
	if b.replicate() != 0 {
		t.Error("the listener proposes a pin although the cluster has older members")
	}
	b.do("-home/p")
	b.want("")
	b.do("+home/p", "=attic/p")
	b.upgrade()
	b.round()
	if b.replicate(); b.cluster.Ports[0].Pin.Node != "home" {
		t.Errorf("the replicated pin is %+v", b.cluster.Ports[0].Pin)
	}
}

func TestUpgradePinsNoReplicas(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.do("+home/p labelled", "+attic/q labelled")
	b.downgrade()
	b.do("=home/p labelled", "=attic/q labelled")
	b.upgrade()
	b.round()
	if b.replicate() != 0 {
		t.Errorf("the port is pinned to %s", b.cluster.Ports[0].Pin)
	}
}

func TestUpgradeAsksForTheContainer(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.do("+home/blue", "+home/green")
	b.downgrade()
	b.round()
	b.want("home/blue")
	k := b.keeper("server")
	due := k.state.Directory.unreplicatedPins("server")
	if len(due) != 1 || !isWholeNode(due[0].Target) {
		t.Fatalf("the listener has guessed the container: %+v", due)
	}
	next := k.state
	next.Directory.Histories = next.Directory.withReported(map[ipam.ListenPort]containerKey{due[0].Port: keyOf(b.routes["home"].Container.Host)})
	b.save(k, next)
	b.upgrade()
	b.round()
	if b.replicate(); b.cluster.Ports[0].Pin.Project != "blue" {
		t.Errorf("the replicated pin is %+v", b.cluster.Ports[0].Pin)
	}
}

func TestGainedPorts(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, steps, added string
		want               bool
	}{
		{"the first target", "+attic/q, -attic/q", "home/p", true},
		{"a namesake of a running target", "+attic/p", "home/p", false},
		{"a namesake of a stopped target that is pinned", "+attic/p, +server/p, -attic/p", "home/p", false},
		{"a replica", "+attic/shop", "home/shop", true},
		{"a replica of a pinned target", "+attic/shop, +server/p", "home/shop", true},
		{"a target that runs already", "+home/p", "home/p", false},
		{"the last target returns", "+home/p, -home/p", "home/p", false},
		{"another project after the last target", "+home/p, -home/p", "home/q", true},
		{"an external service with another address", "+home/nas external", "home/nas external", true},
		{"an external service beside a container", "+attic/p managed", "home/nas external", false},
	} {
		b := newPinBed(t)
		b.cluster.Splits = project.Splits{"shop": {"attic", "home"}}
		b.do(strings.Split(tt.steps, ", ")...)
		b.replicate()
		d := b.keeper("home").state.Directory
		if got := d.gains(d.Ports[0], d.TargetOf(b.host(tt.added))); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestPortWithoutItsExternalService(t *testing.T) {
	t.Parallel()
	const addAgain = "on node home: `stellar service add web ADDRESS --network proxy --port 80`"
	for name, tt := range map[string]struct {
		steps     []string
		want, not string
	}{
		"following the name": {[]string{"+home/nas external", "-home/nas external"}, addAgain, "start"},
		"pinned":             {[]string{"+home/nas external", "+attic/blue", "-home/nas external"}, addAgain, "start"},
		"a container":        {[]string{"+home/blue", "-home/blue"}, "start the container", "service add"},
		"an unknown target":  {nil, "stellar service add", "on node"},
	} {
		b := newPinBed(t)
		b.round()
		b.do(tt.steps...)
		if fix := b.routes["server"].Problem.Mend; !strings.Contains(fix, tt.want) || strings.Contains(fix, tt.not) {
			t.Errorf("%s: the fix is %q; want %q without %q", name, fix, tt.want, tt.not)
		}
	}
}
