//go:build release

package integration

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// besides fails the test unless the program saw another network's eth0 with the one
// default route, and ours beside it.
func besides(t *testing.T, what string, s sight, theirs, ours string) {
	t.Helper()
	if a := s.address(theirs); !strings.HasPrefix(a.String(), "10.") || len(s.Default) != 1 || !strings.HasSuffix(s.Default[0], " "+theirs) {
		t.Errorf("%s: the other plugin's %s is not as it made it: %+v", what, theirs, s)
	}
	if !s.Interfaces[ours].Up || !slices.ContainsFunc(s.Interfaces[ours].Addrs, func(a string) bool { return strings.HasPrefix(a, "172.16.") }) {
		t.Errorf("%s: ours is missing: %+v", what, s)
	}
}

// TestBesideCNI: a labelled container that another CNI plugin serves has both networks, and
// the other's default route. The ctr of containerd 1.x does not say that it will call CNI.
func TestBesideCNI(t *testing.T) {
	t.Parallel()
	for _, version := range testx.Versions() {
		t.Run("containerd "+string(version), func(t *testing.T) {
			t.Parallel()
			n := startNode(t, nodeOptions{version: version})
			b := installCNI(n)
			b.write("10-theirs.conflist", `{"cniVersion": "1.0.0", "name": "theirs", "plugins": [{"type": "bridge", "bridge": "theirs0", "isGateway": true,
				"ipam": {"type": "host-local", "ranges": [[{"subnet": "10.99.0.0/24"}]], "routes": [{"dst": "0.0.0.0/0"}]}}]}`)
			neighbour := n.start("neighbour")
			for i := range 5 {
				id := fmt.Sprintf("two%d", i)
				out, err := n.containerd.Output(testx.Run{
					ID: id, Image: testx.ProbeName, Labels: networked(), Through: b.through(), Flags: []string{"--cni"}, Args: []string{"probe", "now"},
				})
				if err != nil {
					t.Errorf("%s: %v\n%s\n%s", id, err, out, n.tail())
					continue
				}
				besides(t, id, readSight(t, out), "eth0", besideIfname)
			}
			n.runContainer(testx.Run{ID: "web", Labels: networked(), Through: b.through(), Flags: []string{"--cni"}})
			if e := n.await("web", "attached"); e.Ifname != besideIfname {
				t.Errorf("endpoint %+v", e)
			}
			n.reaches("web", neighbour.Address)
			n.checked()
			pid, err := n.containerd.TaskPID("default", "web")
			if err != nil {
				t.Fatal(err)
			}
			for want, change := range map[string]string{
				"has 2 default routes": "ip route prepend default via 172.16.0.1 dev stellar0",
				"has no default route": "ip route flush default",
			} {
				if out, err := exec.Command("nsenter", "--target", strconv.Itoa(pid), "--net", "sh", "-c", change).CombinedOutput(); err != nil {
					t.Fatalf("%s: %v %s", change, err, out)
				}
				if out, _ := n.run("check"); !strings.Contains(out, want) {
					t.Errorf("check after %s: %s", change, out)
				}
				_, _ = exec.Command("nsenter", "--target", strconv.Itoa(pid), "--net", "sh", "-c", "ip route flush default; ip route add default via 10.99.0.1").CombinedOutput()
			}
		})
	}
}

const besideIfname = "stellar0"
