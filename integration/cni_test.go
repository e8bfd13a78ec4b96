package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestCtrCNI: with `ctr run --cni` a container without any label has its network
// at its first instruction, each time, and gives everything back at its end.
func TestCtrCNI(t *testing.T) {
	t.Parallel()
	for _, version := range testx.Versions() {
		t.Run("containerd "+string(version), func(t *testing.T) {
			t.Parallel()
			n := startNode(t, nodeOptions{version: version})
			b := installCNI(n)
			for i := range 2 {
				id := fmt.Sprintf("short-%d", i) // a dash: the namespace has to be found
				if s := b.ran(id); !s.address("eth0").IsValid() {
					t.Errorf("%s saw %+v", id, s)
				}
			}
			n.runContainer(testx.Run{ID: "web", Through: b.through(), Flags: []string{"--cni"}})
			e := n.await("web", "attached")
			if e.Source != "cni" || e.Ready != "sync" || e.Ifname != "eth0" {
				t.Errorf("endpoint %+v", e)
			}
			n.reaches("web", "192.0.2.254")
			labelled := n.start("labelled")
			n.reaches("web", labelled.Address)
			// A label on a container with CNI counts: the two ask for one network.
			n.runContainer(testx.Run{ID: "both", Labels: networked("ip", "172.16.0.200"), Through: b.through(), Flags: []string{"--cni"}})
			if e := n.await("both", "attached"); e.Address != "172.16.0.200" || e.Source != "cni" || e.Ready != "sync" && e.Ready != "held" {
				t.Errorf("labelled as well: %+v", e)
			}
			// A killed agent comes back to what it had; a container that starts meanwhile
			// fails with the reason.
			n.stopAgent(syscall.SIGKILL)
			out, err := n.containerd.Output(testx.Run{ID: "early", Image: testx.ProbeName, Through: b.through(), Flags: []string{"--cni"}})
			if err == nil || !strings.Contains(err.Error()+out, "no agent at") {
				t.Errorf("without an agent: %v %s", err, out)
			}
			n.startAgent()
			n.await("web", "attached")
			n.reaches("web", labelled.Address)
			for _, id := range []string{"web", "both", "labelled"} {
				if err := n.containerd.Remove("default", id); err != nil {
					t.Error(err)
				}
				n.await(id, "")
			}
			if es := n.endpoints(); len(es) > 0 {
				t.Errorf("left behind: %+v", es)
			}
			n.checked()
		})
	}
}
