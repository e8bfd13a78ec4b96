package forwards

import (
	"strings"
	"testing"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

// TestExitOwnsTheTunnel checks that only a node's exit may forward ports to it through the tunnel.
func TestExitOwnsTheTunnel(t *testing.T) {
	t.Parallel()
	portOn := func(node string) ipam.PortForward { return ipam.PortForward{ListenPort: ipam.ListenPort{Node: node}} }
	home := Machine{Name: "home", Exit: "server"}
	if message, _ := (Planner{}).pathProblem(portOn("server"), home, routes.Tunnel); message != "" {
		t.Errorf("the exit node's port has the problem %q", message)
	}
	if message, fix := (Planner{}).pathProblem(portOn("other"), home, routes.Tunnel); message == "" || !strings.Contains(fix, "node server") {
		t.Errorf("another node's port has the problem %q with the fix %q", message, fix)
	}
}
