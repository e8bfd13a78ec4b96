package forwards

import (
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

func TestPortKeepsItsTarget(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, steps string
		pinned      bool
	}{
		{"an update beside a namesake", "+home/p, +attic/p, >home/p, -home/p, >, +home/p, >home/p", true},
		{"the namesake leaves again", "+home/p, +attic/p, -attic/p, -home/p, +attic/p, >", true},
		{"a namesake on the listener", "+home/p, +server/p, >home/p, -home/p, >", true},
		{"a move", "+home/p, -home/p, +attic/p, >attic/p, -attic/p, +server/q, >server/q", false},
		{"a move that was none", "+home/p, -home/p, +attic/p, ?, +home/p, >attic/p, ?attic home, -home/p, >attic/p, ?", true},
		{"a move that was none, with an update", "+home/p, -home/p, +attic/p, -attic/p, +attic/p, +home/p, >attic/p, ?attic home", true},
		{"an update whose names arrive late", "+home/p, -home/p, +attic/p, -attic/p, +attic/p incomplete, =attic/p, +home/p, ?attic home", true},
		{"a move and back", "+home/p, -home/p, +attic/p, -attic/p, +home/p, +attic/p, >home/p, ?home attic", true},
		{"only the last target counts", "+home/p, -home/p, +server/p, -server/p, +attic/p, +home/p, >attic/p, ?", true},
		{"a new proxy on the former machine", "+home/p, -home/p, +attic/p, +home/lan plain, >attic/p, ?", true},
		{"the operator keeps the present target", "+home/p, -home/p, +attic/p, +home/p, !attic, >attic/p, ?", true},
		{"the operator chooses the former target", "+home/p, -home/p, +attic/p, +home/p, !home, >home/p, ?, -home/p, >", true},
		{"a former project on one machine", "+home/blue, -home/blue, +home/green, +home/blue, >home/green, ?home/green home/blue, !home/blue, >home/blue, ?", true},
		{"a former project on the listener", "+server/blue, -server/blue, +server/green, +server/blue, >server/green, ?server/green server/blue", true},
		{"the operator chooses a replica", "+home/shop, +attic/shop, !attic, >attic/shop, -attic/shop, >home/shop", true},
		{"the operator chooses between two with one alias", "+home/one alias, +home/two alias, !home/two-web-1, >home/two, -home/two, >", true},
		{"a service beside a container of that name", "+home/edge named, +home/trial, -home/edge, >, +home/edge named, >home/edge", true},
		{"a plain container beside a service", "+home/p, +home/lan plain, -home/p, >", true},
		{"two projects overlap unseen", "+home/blue, cut, +home/green, -home/blue, heal, >, +home/blue, >home/blue, ?", true},
		{"two projects swap unseen", "+home/blue, cut, -home/blue, +home/green, +home/blue, heal, >home/green, ?home/green home/blue", true},
		{"a rename and a namesake unseen", "+home/blue, cut, -home/blue, +home/green, +attic/p, heal, >home/green", true},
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
				b.play(tt.steps, hasLeader)
				b.replicate()
				if pin := b.cluster.Ports[0].Pin; (pin.Node != "") != tt.pinned {
					t.Errorf("the replicated pin is %+v", pin)
				}
			})
		}
	}
}

// The listener has missed the moment in which two projects ran at home, and the machine at home has pinned the port.
func TestListenerLearnsThePinOfTheTargetsMachine(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.play("+home/blue, cut, +home/green, -home/blue, heal", true)
	const want = "the port is pinned to service web of project blue on node home, which does not run in network proxy"
	for _, node := range []ipam.NodeID{"server", "home"} {
		if got := b.routes[node].Problem.Message; got != want {
			t.Errorf("node %s says %q, want %q", node, got, want)
		}
	}
	b.play("!home, >home/green", true)
}

func TestReportOpensNoPinnedPort(t *testing.T) {
	t.Parallel()
	newPinBed(t).play("+home/blue, +attic/p, -home/blue, +home/green, +home/red, >", false)
}

// Without a leader, the attic does not learn of the pin, and would give the port to its first container.
func TestUnreplicatedPinAvoidsNodeWithNamesake(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.cluster.Splits = project.Splits{"shop": {"attic", "home"}}
	b.play("+home/shop, +attic/lan, +attic/shop, -home/shop, >", false)
	b.replicate()
	b.want("attic/shop")
}

func TestSelectors(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.do("+home/web", "+home/lan plain", "+home/blue", "+attic/nas external", "+attic/lan plain", "+server/p", "+server/p")
	d, f := b.states["server"].Directory, b.cluster.Ports[0]
	var got []string
	for _, c := range d.Choices(f) {
		got = append(got, c.Selector)
		if selected := d.Select(f, strings.ToUpper(c.Selector)); len(selected) != 1 || selected[0] != c.PortTarget {
			t.Errorf("--pin %s selects %v, want %s", c.Selector, selected, c)
		}
	}
	const want = "server attic/moby/attic/lan#5 attic/stellar-external/attic/nas#4 home/blue home/web home/web-web-1"
	if strings.Join(got, " ") != want {
		t.Errorf("the selectors are %q, want %q", got, want)
	}
	for selector, count := range map[string]int{"home": 3, "home/": 0, "home/p": 0, "shed": 0, "/": 0} {
		if selected := d.Select(f, selector); len(selected) != count {
			t.Errorf("--pin %s selects %v, want %d targets", selector, selected, count)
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
		d := b.states["home"].Directory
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
