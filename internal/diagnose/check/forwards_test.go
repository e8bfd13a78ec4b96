package check

import (
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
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
