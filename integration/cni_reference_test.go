//go:build release

package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// documented returns a network's configuration from examples/cni, with the agent's address put in.
func documented(t *testing.T, name, address string) string {
	t.Helper()
	conf, err := os.ReadFile("../examples/cni/" + name + ".conflist")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Replace(string(conf), `"type": "stellar-cni-ipam"`, fmt.Sprintf(`"type": "stellar-cni-ipam", "address": %q`, address), 1)
}

// TestReferencePlugins: bridge and ptp with addresses of ours. The first
// instruction sees address and default route, and the reach is what
// examples/cni/README.md says.
func TestReferencePlugins(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"bridge", "ptp"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := startCluster(t, 2)
			n, far := nodes[0], nodes[1]
			b := installCNI(n)
			b.write("10-"+name+".conflist", documented(t, "stellar-"+name, b.socket())) // ctr takes the first
			for i := range 2 {
				if s := b.ran(fmt.Sprintf("short%d", i)); !s.address("eth0").IsValid() {
					t.Errorf("the first instruction saw %+v", s)
				}
			}
			neighbour, remote := n.start("neighbour"), far.start("remote")
			n.runContainer(testx.Run{ID: "web", Through: b.through(), Flags: []string{"--cni"}})
			for what, addr := range map[string]string{"the gateway": "172.16.0.1", "the world": "192.0.2.254", "another node's container": remote.Address, "a container on stellar0": neighbour.Address} {
				t.Log(what)
				n.reaches("web", addr)
			}
			e := n.endpoints()["stellar-"+name+"/default-web"]
			if e.Address == "" || e.Source != "cni" || e.State != "bound" {
				t.Errorf("endpoint %+v of %+v", e, n.endpoints())
			}
			far.reaches("remote", e.Address)
			if err := n.containerd.Remove("default", "web"); err != nil {
				t.Fatal(err)
			}
			// ctr has no DEL for what it started with --detach; its addresses are freed by GC.
			gc := fmt.Sprintf(`{"cniVersion":"1.1.0","name":"stellar-%s","type":%q,"ipam":{"type":"stellar-cni-ipam","address":%q},"cni.dev/valid-attachments":[]}`,
				name, name, b.socket())
			if e := callPlugin(t, b.bins+"/stellar-cni-ipam", gc, "GC", "", ""); e != nil {
				t.Errorf("GC: %+v", e)
			}
			for id := range n.endpoints() {
				if strings.HasPrefix(id, "stellar-") {
					t.Errorf("left behind: %s", id)
				}
			}
			n.checked()
		})
	}
}
