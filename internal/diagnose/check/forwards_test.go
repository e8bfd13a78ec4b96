package check

import (
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/ipam"
)

func TestForwardFindingNamesPortOnce(t *testing.T) {
	const taken = "port 443/tcp of node a is taken: nginx listens there, but the clients go to proxy"
	for _, tt := range []struct{ code, problem, want string }{
		{cause.PortShadowed, taken, taken},
		{cause.PortForward, "no running container is called proxy", "port 443/tcp of node a: no running container is called proxy"},
	} {
		f := healthy()
		f.PortForwards = []api.PortForward{{
			Node: "a", PublishedPort: api.PublishedPort{Protocol: "tcp", HostPort: 443, Count: 1},
			Problem: &api.CheckFinding{Severity: api.SeverityWarning, Code: tt.code, Message: tt.problem},
		}}
		if found := Judge(f); len(found) != 1 || found[0].Message != tt.want {
			t.Errorf("findings %v, want the message %q", found, tt.want)
		}
	}
}

// The user changes a target on its own machine, so that machine's check must fail too.
func TestPortFindingsReachTheTargetsMachine(t *testing.T) {
	here, elsewhere := ipam.NameOwner{Node: healthy().Node, Name: "web"}, ipam.NameOwner{Node: "elsewhere", Name: "web"}
	closed := &api.CheckFinding{Severity: api.SeverityError, Code: cause.PortForward, Message: "closed"}
	for _, tt := range []struct {
		name string
		port api.PortForward
		want string
	}{
		{"the target last ran here", api.PortForward{Pin: here, Problem: closed}, cause.PortForward},
		{"the target last ran elsewhere", api.PortForward{Pin: elsewhere, Problem: closed}, ""},
		{"a replica elsewhere has the port, and fails there", api.PortForward{TargetNode: "elsewhere", Pin: here, Problem: closed}, ""},
	} {
		f := healthy()
		tt.port.Node = "listener"
		f.PortForwards = []api.PortForward{tt.port}
		var got string
		for _, found := range Judge(f) {
			if found.Severity == api.SeverityError {
				got += found.Code
			}
		}
		if got != tt.want {
			t.Errorf("%s: errors %q, want %q", tt.name, got, tt.want)
		}
	}
}
