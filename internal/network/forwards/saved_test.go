package forwards

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

// downgrade makes the cluster look as the release of level 6 left it: without marks, levels and histories.
func (b *pinBed) downgrade() {
	for i := range b.hosts {
		b.hosts[i].Marks = zone.Marks{}
	}
	for i, m := range b.cluster.Machines {
		b.cluster.Machines[i].Level = ipam.PortPinLevel - 1
		old := b.states[m.ID]
		old.Directory.Histories, old.Directory.Machines = nil, b.cluster.Machines
		old.Directory.SetHosts(b.hosts)
		b.states[m.ID] = old
		b.restart(m.ID)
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
	b.replicate()
	if b.cluster.Ports[0].Pin.Node != "home" {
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
	b.play("cut, >home/blue, heal, >home/blue, ?", false)
	b.upgrade()
	b.round()
	b.replicate()
	if b.cluster.Ports[0].Pin.Project != "blue" {
		t.Errorf("the replicated pin is %+v", b.cluster.Ports[0].Pin)
	}
}

// rewrite changes a node's saved history, as another release would have written it, and restarts the node.
func (b *pinBed) rewrite(node ipam.NodeID, pin ipam.PortTarget) {
	d := b.states[node].Directory
	d.Ports[0].Pin, d.Histories[0].Pin = b.cluster.Ports[0].Pin, pin
	b.restart(node)
}

// Under the rules of level 7, a pin to a compose service admitted another project's container of that name.
func TestUpgradeKeepsTargetThatIsNowANamesake(t *testing.T) {
	t.Parallel()
	pin := ipam.PortTarget{Node: "home", Project: "trial", Service: "web", Connected: true}
	for _, pinnedRuns := range []bool{false, true} {
		b := newPinBed(t)
		b.do("+home/edge named")
		b.cluster.Ports[0].Pin = pin
		b.rewrite("server", pin)
		b.rewrite("home", pin)
		if pinnedRuns {
			b.do("+home/trial")
		}
		b.play("heal, >home/edge, ?", true)
		if got := b.cluster.Ports[0].Pin; got.Project != "edge" {
			t.Errorf("the replicated pin is %+v", got)
		}
	}
}

func TestUpgradeNarrowsPinToNode(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.do("+home/blue", "+home/green")
	b.rewrite("server", ipam.PortTarget{Node: "home"})
	b.play("heal, >home/blue, -home/blue, >", true)
}

func TestUpgradeRemembersTheFormerTarget(t *testing.T) {
	t.Parallel()
	b := newPinBed(t)
	b.do("+attic/p")
	data, err := json.Marshal(b.states["server"])
	if err != nil {
		t.Fatal(err)
	}
	const served = `"served":[{"node":"home","project":"p","service":"web","connected":true},{"node":"attic","project":"p","service":"web","connected":true}],`
	file := filepath.Join(t.TempDir(), File)
	if err := os.WriteFile(file, []byte(strings.Replace(string(data), `"present":`, served+`"present":`, 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	if b.states["server"], err = load(file, "server"); err != nil {
		t.Fatal(err)
	}
	b.play("+home/p, >attic/p, ?attic home", true)
}
